package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
)

func electCommand(a *cli.App) *cobra.Command {
	var unclean, all bool
	var replica int32
	cmd := &cobra.Command{
		Use: "elect TOPIC PARTITION", Short: "Elect a leader for a partition",
		Args: func(cmd *cobra.Command, args []string) error {
			if all {
				return cli.Positional()(cmd, args)
			}
			return cli.Positional("TOPIC", "PARTITION")(cmd, args)
		},
		Long: `Run a preferred leader election for a partition. With --unclean, the live replica with the most advanced log is elected
if no in-sync or eligible replica is available. Records that it lacks are lost, including acknowledged ones.

With --replica, that replica is elected even if the partition has a leader, and the other replicas drop what it lacks. This
settles a replica-diverged problem of pawl cluster health.`,
		Example: `  pawl cluster elect orders 0
  pawl cluster elect orders 0 --unclean
  pawl cluster elect orders 0 --unclean --replica 2
  pawl cluster elect --all --unclean`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if all && (!unclean || cmd.Flags().Changed("replica")) {
				return cli.UsageAdvice("--all needs --unclean and takes no --replica; for preferred leaders, use pawl cluster leaders --rebalance")
			}
			if all {
				return a.WithAdmin(cmd.Context(), "", func(ctx context.Context, admin *kadm.Client) error { return electAll(ctx, a, admin) })
			}
			partition, err := strconv.ParseInt(args[1], 10, 32)
			if err != nil || partition < 0 {
				return cli.Usage("PARTITION %s: want a number", args[1])
			}
			req := kmsg.NewPtrElectLeadersRequest()
			req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: args[0], Partitions: []int32{int32(partition)}}}
			if unclean {
				req.ElectionType = int8(kadm.ElectLiveReplica)
			}
			hasReplica := cmd.Flags().Changed("replica")
			switch {
			case hasReplica && !unclean:
				return cli.Usage("--replica may lose acknowledged records, so it needs --unclean")
			case hasReplica && replica < 0:
				return cli.Usage("--replica %d: want a node id", replica)
			case hasReplica:
				// Kafka's ElectLeaders cannot name a replica, so pawl carries it in a tagged field.
				wire.SetTag(&req.UnknownTags, wire.TagReplica, int64(replica))
			}
			return a.WithClient(cmd.Context(), args[0], func(ctx context.Context, client *kgo.Client) error {
				if hasReplica {
					if err := checkReplicaFlagSupported(ctx, client); err != nil {
						return err
					}
				}
				req.TimeoutMillis = a.BrokerTimeoutMillis()
				return runElection(ctx, a, client, req)
			})
		},
	}
	cmd.Flags().BoolVar(&unclean, "unclean", false, "run an unclean leader election, which may lose acknowledged records")
	cmd.Flags().BoolVar(&all, "all", false, "with --unclean, elect for every partition that has no leader")
	cmd.Flags().Int32Var(&replica, "replica", 0, "with --unclean, the node whose log the partition keeps")
	return cmd
}

// electAll runs an unclean election for every partition without a leader.
func electAll(ctx context.Context, a *cli.App, admin *kadm.Client) error {
	results, err := admin.ElectLeaders(ctx, kadm.ElectLiveReplica, nil)
	if err != nil {
		return err
	}
	var effects []impact.Effect
	elected, failed := []string{}, []string{}
	for _, topic := range slices.Sorted(maps.Keys(results)) {
		for _, partition := range slices.Sorted(maps.Keys(results[topic])) {
			if r := results[topic][partition]; r.Err == nil {
				elected = append(elected, partitionName(topic, partition))
				effects = append(effects, impact.ElectUnclean(topic, partition))
			} else if !errors.Is(r.Err, kerr.ElectionNotNeeded) {
				failed = append(failed, fmt.Sprintf("%s: %v", partitionName(topic, partition), cli.WithMessage(r.Err, r.ErrMessage)))
			}
		}
	}
	a.PrintEffects(impact.Summary(effects))
	result := struct {
		Elected []string `json:"elected"`
		Failed  []string `json:"failed"`
	}{elected, failed}
	err = a.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "elected a leader for %s\n", plural.Count(len(elected), "partition"))
	})
	if err != nil || len(failed) == 0 {
		return err
	}
	return fmt.Errorf("%s failed, first %s", plural.Count(len(failed), "election"), failed[0])
}

// checkReplicaFlagSupported rejects a cluster that would ignore wire.TagReplica.
func checkReplicaFlagSupported(ctx context.Context, client *kgo.Client) error {
	s, err := fetchState(ctx, client)
	if err == nil && s.featureLevels(ctx, client).finalized < metadata.FloorLevel {
		err = fmt.Errorf("--replica needs a pawl cluster at %s %d or higher", metadata.FeatureName, metadata.FloorLevel)
	}
	return err
}

// runElection sends a request for one partition and prints its result.
func runElection(ctx context.Context, a *cli.App, client *kgo.Client, req *kmsg.ElectLeadersRequest) error {
	topic, partition := req.Topics[0].Topic, req.Topics[0].Partitions[0]
	resp, err := req.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return fmt.Errorf("the response has no result for %s", partitionName(topic, partition))
	}
	result := resp.Topics[0].Partitions[0]
	outcome := "elected a leader for"
	err = kerr.ErrorForCode(result.ErrorCode)
	switch {
	case errors.Is(err, kerr.ElectionNotNeeded):
		outcome = "nothing to do for"
	case err != nil:
		message := ""
		if result.ErrorMessage != nil {
			message = *result.ErrorMessage
		}
		return cli.ExplainPartitionError(ctx, a.Admin(client), topic, partition, cli.WithMessage(err, message))
	case req.ElectionType == int8(kadm.ElectLiveReplica):
		a.PrintEffects([]string{impact.ElectUnclean(topic, partition).String()})
	}
	return a.Print(struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Elected   bool   `json:"elected"`
	}{topic, partition, err == nil}, func(w io.Writer) { fmt.Fprintln(w, outcome, partitionName(topic, partition)) })
}
