package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

var errNoMonitor = errors.New("the brokers do not evaluate alerts: upgrade them, or set pawl.monitor.interval.ms above 0")

func alertsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "alerts", Short: "List alerts, and manage their rules and silences", Args: cli.Positional(),
		Long: `List the firing, pending and recently resolved alerts, and the silences. The exit code does not depend on them.`,
		Example: `  pawl cluster alerts --json
  pawl cluster alerts silence --node 3 --for 2h
  pawl cluster alerts rules --set disk-low.threshold=20`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withStatus(cmd.Context(), a, func(s *health.Status) error {
				return a.Print(struct {
					Notifier int32            `json:"notifier"`
					Alerts   []health.Alert   `json:"alerts"`
					Silences []health.Silence `json:"silences"`
				}{s.Notifier, s.Alerts, s.Silences}, func(w io.Writer) {
					printAlerts(withUnits(a, w), s)
					printSilences(w, s)
				})
			})
		},
	}
	cmd.AddCommand(alertRulesCommand(a), silenceCommand(a), unsilenceCommand(a))
	return cmd
}

// withStatus calls f with the cluster's health status, as reported by the brokers' monitors.
func withStatus(ctx context.Context, a *cli.App, f func(*health.Status) error) error {
	return a.WithSeeds(ctx, func(ctx context.Context, client *kgo.Client) error {
		s, err := fetchStatus(ctx, client)
		if err != nil {
			return err
		}
		if s == nil {
			return errNoMonitor
		}
		return f(s)
	})
}

func printAlerts(w io.Writer, s *health.Status) {
	if len(s.Alerts) == 0 {
		fmt.Fprintln(w, "no alerts")
	} else {
		cli.Row(w, "ALERT", "RESOURCE", "STATE", "SEVERITY", "AGE", "DETAIL")
	}
	// firing collects the firing alerts whose causes and next steps are printed: those that neither a
	// silence nor another alert (InhibitedBy) suppresses.
	var firing []problem
	for _, alert := range s.Alerts {
		detail := terminal.Advice(w, alert.Text)
		switch {
		case alert.SilencedBy != "":
			detail += "; silenced by " + alert.SilencedBy
		case alert.InhibitedBy != "":
			detail += "; inhibited by " + alert.InhibitedBy
		case alert.State == health.Firing:
			firing = append(firing, alert.Problem)
		}
		// The age counts from the alert's start or, once it is resolved, from its end. s.At is the time of
		// the status.
		age := durationFromMillis(s.At - max(alert.StartsAt, alert.EndsAt)).Round(time.Second)
		cli.Row(w, alert.Kind, alert.Name(), alert.State, alert.Severity, age, detail)
	}
	printAdvice(w, firing)
}

func printSilences(w io.Writer, s *health.Status) {
	if len(s.Silences) > 0 {
		cli.Row(w)
		cli.Row(w, "SILENCE", "MATCHES", "ENDS IN", "COMMENT")
	}
	for _, entry := range s.Silences {
		cli.Row(w, entry.ID, describeMatchers(entry), durationFromMillis(entry.EndsAt-s.At).Round(time.Second), entry.Comment)
	}
}

// durationFromMillis converts milliseconds to a duration, treating a negative number as 0.
func durationFromMillis(n int64) time.Duration { return time.Duration(max(n, 0)) * time.Millisecond }

// getListSetting returns the entries of a cluster-wide list setting.
func getListSetting(ctx context.Context, admin *kadm.Client, setting string) (entries []string, err error) {
	described, err := admin.DescribeBrokerConfigs(ctx)
	for _, r := range described {
		if r.Err != nil {
			return nil, cli.WithMessage(r.Err, r.ErrMessage)
		}
		for _, c := range r.Configs {
			if c.Key == setting && c.MaybeValue() != "" {
				entries = strings.Split(c.MaybeValue(), ",")
			}
		}
	}
	return entries, err
}

func alterListSetting(ctx context.Context, admin *kadm.Client, setting string, op kadm.IncrementalOp, entries []string) error {
	altered, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: setting, Value: new(strings.Join(entries, ","))}})
	for _, r := range altered {
		if r.Err != nil {
			return cli.WithMessage(r.Err, r.ErrMessage)
		}
	}
	return err
}
