package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// alertRulesCommand is `pawl cluster alerts rules`. Changes to rules are stored as RULE.FIELD=VALUE entries in a
// cluster-wide list setting.
func alertRulesCommand(a *cli.App) *cobra.Command {
	var set, reset []string
	cmd := &cobra.Command{
		Use: "rules", Short: "List or change the alert rules", Args: cli.Positional(),
		Long: `List the alert rules, after changing them for the whole cluster if --set or --reset is given.
The fields are enabled, severity, for, keep and threshold. The rule * stands for all rules.`,
		Example: "  pawl cluster alerts rules --set disk-low.threshold=20 --set node-fenced.for=5m",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := health.ParseRules(set...); err != nil {
				return cli.Usage("--set: %v", err)
			}
			for _, rule := range reset {
				if rule != "*" && !slices.ContainsFunc(health.DefaultRules(), func(r health.Rule) bool { return string(r.Kind) == rule }) {
					return cli.Usage("--reset: unknown alert rule %q", rule)
				}
			}
			if len(set)+len(reset) > 0 {
				err := a.WithController(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
					admin := a.Admin(client)
					entries, err := getListSetting(ctx, admin, health.RulesSetting)
					if err != nil {
						return err
					}
					return alterListSetting(ctx, admin, health.RulesSetting, kadm.SetConfig, changeRules(entries, set, reset))
				})
				if err != nil {
					return err
				}
			}
			return withStatus(cmd.Context(), a, func(s *health.Status) error {
				return a.Print(s.Rules, func(w io.Writer) { printRules(w, s.Rules) })
			})
		},
	}
	cmd.Flags().StringSliceVar(&set, "set", nil, "change a rule, as RULE.FIELD=VALUE")
	cmd.Flags().StringSliceVar(&reset, "reset", nil, "remove the changes that name a rule; * removes all")
	return cmd
}

// changeRules returns entries without those that reset removes or set replaces, followed by set.
func changeRules(entries, set, reset []string) []string {
	prefix := func(entry, separator string) string {
		name, _, _ := strings.Cut(entry, separator)
		return strings.TrimSpace(name)
	}
	kept := slices.DeleteFunc(entries, func(old string) bool {
		isReset := slices.Contains(reset, "*") || slices.Contains(reset, prefix(old, "."))
		isReplaced := slices.ContainsFunc(set, func(entry string) bool { return prefix(entry, "=") == prefix(old, "=") })
		return isReset || isReplaced
	})
	return append(kept, set...)
}

func printRules(w io.Writer, rules []health.Rule) {
	cli.Row(w, "RULE", "ENABLED", "SEVERITY", "FOR", "KEEP", "THRESHOLD", "CONDITION")
	for _, r := range rules {
		threshold := "-"
		if r.Unit != "" {
			threshold = fmt.Sprint(r.Threshold, " ", r.Unit)
		}
		cli.Row(w, r.Kind, r.Enabled, r.Severity, durationFromMillis(r.ForMs), durationFromMillis(r.KeepMs), threshold, r.Doc)
	}
}
