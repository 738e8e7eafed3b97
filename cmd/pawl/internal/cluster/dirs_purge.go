package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire/straylogs"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
)

// strayPurge is `pawl cluster dirs purge`, and its result.
type strayPurge struct {
	Node int32           `json:"node"`
	Logs []straylogs.Log `json:"logs"`
	approval.Outcome
}

func dirsPurgeCommand(a *cli.App) *cobra.Command {
	var p strayPurge
	var flags approval.Flags
	cmd := &cobra.Command{
		Use: "purge --node NODE", Short: "Delete a node's stray logs of unknown topics", Args: cli.Positional(),
		Long: `Delete the logs that a node keeps of topics that the metadata does not know, as after it has missed over 10,000
deletions. After pawl recover quorum, such a log may instead be the only copy of a lost topic. A stray log of an existing
topic is never deleted.`,
		Example: "  pawl cluster dirs purge --node 2 --dry-run",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("node") {
				return cli.Usage("--node is missing")
			}
			logs, err := p.send(cmd, a)
			if err != nil {
				return err
			}
			p.Logs, p.DryRun, p.Effects = append([]straylogs.Log{}, logs...), flags.DryRun, []string{}
			if len(logs) > 0 {
				err = flags.Run(cmd.Context(), a.In, a.Err, approval.Steps{
					Plan: func() error { return p.plan(a) },
					Apply: func() error { // the node checks each log again
						_, err := p.send(cmd, a, distinctLogs(logs)...)
						return err
					},
				})
			}
			if err != nil {
				return err
			}
			return a.Print(p, func(w io.Writer) {
				fmt.Fprintf(w, "%s %s on node %d\n", p.Verb("delete"), plural.Count(len(logs), "stray log"), p.Node)
			})
		},
	}
	cmd.Flags().Int32Var(&p.Node, "node", 0, "the node that has the logs")
	cmd.Flags().BoolVar(&flags.DryRun, "dry-run", false, "list the logs and change nothing")
	cmd.Flags().BoolVar(&flags.Yes, "yes", false, "do not ask for confirmation")
	return cmd
}

func (p *strayPurge) plan(a *cli.App) error {
	for _, l := range p.Logs {
		fmt.Fprintf(a.Err, "%s-%d: %s in %s\n", l.TopicID, l.Partition, plural.Bytes(l.Bytes), l.Dir)
	}
	p.Effects = impact.Sentences(impact.PurgeStrayLogs(p.Node))
	a.PrintEffects(p.Effects)
	return nil
}

// distinctLogs drops the copies of a log in further directories, which the node deletes with the first.
func distinctLogs(logs []straylogs.Log) []straylogs.Log {
	compare := func(a, b straylogs.Log) int {
		return cmp.Or(cmp.Compare(a.TopicID, b.TopicID), cmp.Compare(a.Partition, b.Partition))
	}
	return slices.CompactFunc(slices.SortedFunc(slices.Values(logs), compare), func(a, b straylogs.Log) bool { return compare(a, b) == 0 })
}

// send deletes logs, and returns those that remain.
func (p *strayPurge) send(cmd *cobra.Command, a *cli.App, logs ...straylogs.Log) (remaining []straylogs.Log, err error) {
	err = a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
		brokers, err := selectBrokers(ctx, client, cmd, p.Node)
		if err != nil {
			return err
		}
		if brokers.seed != nil {
			return fmt.Errorf("node %d is not a serving broker, so its metadata may be stale; see pawl cluster nodes", p.Node)
		}
		resp, err := straylogs.Request(logs...).RequestWith(ctx, client.Broker(int(p.Node)))
		if err == nil {
			remaining, err = straylogs.Remaining(resp)
		}
		return err
	})
	return remaining, err
}
