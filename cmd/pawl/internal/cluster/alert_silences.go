package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// silenceCommand is `pawl cluster alerts silence`. Silences are stored in a cluster-wide list setting; adding one
// also removes those that have expired.
func silenceCommand(a *cli.App) *cobra.Command {
	var (
		s        health.Silence
		node     int32
		all      bool
		duration time.Duration
	)
	cmd := &cobra.Command{
		Use: "silence", Short: "Suppress the notifications of alerts for a time", Args: cli.Positional(),
		Long:    `Suppress the notifications of the alerts that match all given flags. The alerts are still listed.`,
		Example: `  pawl cluster alerts silence --node 3 --for 2h --comment "disk replacement"`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("node") {
				s.Node = &node
			}
			hasMatcher := s.Kind != "" || s.Node != nil || s.Group != ""
			switch {
			case all == hasMatcher: // neither or both
				return cli.Usage("give --rule, --node or --group, or else --all")
			case s.Node != nil && s.Group != "":
				return cli.Usage("no alert has both a node and a group")
			case duration <= 0:
				return cli.Usage("--for %v: want a positive duration", duration)
			}
			now := time.Now()
			s.ID = strings.ToLower(rand.Text()[:8])
			s.EndsAt = now.Add(duration).UnixMilli()
			if _, err := health.ParseSilences(s.Encode()); err != nil {
				return cli.Usage("%v", err)
			}
			return a.WithController(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				admin := a.Admin(client)
				expired := func(old health.Silence) bool { return old.EndsAt <= now.UnixMilli() }
				if _, err := removeSilences(ctx, admin, expired); err != nil {
					return err
				}
				if err := alterListSetting(ctx, admin, health.SilencesSetting, kadm.AppendConfig, []string{s.Encode()}); err != nil {
					return err
				}
				return a.Print(s, func(w io.Writer) { fmt.Fprintf(w, "silence %s: %s for %v\n", s.ID, describeMatchers(s), duration) })
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar((*string)(&s.Kind), "rule", "", "match the alerts of this rule")
	flags.Int32Var(&node, "node", 0, "match the alerts about this node")
	flags.StringVar(&s.Group, "group", "", "match the alerts about this consumer group")
	flags.BoolVar(&all, "all", false, "match all alerts")
	flags.DurationVar(&duration, "for", time.Hour, "how long the silence lasts")
	flags.StringVar(&s.Comment, "comment", "", "the reason for the silence")
	return cmd
}

func unsilenceCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "unsilence ID", Short: "End a silence", Args: cli.Positional("ID"),
		Example: "  pawl cluster alerts unsilence k3x7q2ma",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithController(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				admin := a.Admin(client)
				found, err := removeSilences(ctx, admin, func(s health.Silence) bool { return s.ID == args[0] })
				if err != nil {
					return err
				}
				if !found {
					return fmt.Errorf("there is no silence %q: pawl cluster alerts lists them", args[0])
				}
				return a.Print(map[string]string{"id": args[0]}, func(w io.Writer) { fmt.Fprintf(w, "silence %s ended\n", args[0]) })
			})
		},
	}
}

// removeSilences removes the silences that match selects, and reports whether there were any. It subtracts
// their entries rather than setting the list, which would lose a concurrent addition.
func removeSilences(ctx context.Context, admin *kadm.Client, match func(health.Silence) bool) (found bool, err error) {
	entries, err := getListSetting(ctx, admin, health.SilencesSetting)
	// Narrow entries down to those to subtract.
	entries = slices.DeleteFunc(entries, func(entry string) bool {
		parsed, _ := health.ParseSilences(entry) // an entry that this release cannot parse stays in the setting
		return !slices.ContainsFunc(parsed, match)
	})
	if err != nil || len(entries) == 0 {
		return false, err
	}
	return true, alterListSetting(ctx, admin, health.SilencesSetting, kadm.SubtractConfig, entries)
}

// describeMatchers describes the alerts that a silence matches.
func describeMatchers(s health.Silence) string {
	text := cmp.Or(string(s.Kind), "all alerts")
	if s.Node != nil || s.Group != "" {
		text += " of " + health.Resource{Node: s.Node, Group: s.Group}.Name()
	}
	return text
}
