package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/cli"
)

func elect(a *cli.App) *cobra.Command {
	var unclean bool
	var replica int32
	cmd := &cobra.Command{
		Use: "elect TOPIC PARTITION", Short: "Elect a leader for a partition", Args: cli.Positional("TOPIC", "PARTITION"),
		Long: `Run a preferred leader election for a partition. With --unclean, any live replica is elected if no in-sync or eligible
replica is available. Records that it lacks are lost, including acknowledged ones.

With --replica, that replica is elected even if the partition has a leader, and the other replicas drop what it lacks. This
settles a replica-diverged problem of pawl cluster health.`,
		Example: `  pawl cluster elect orders 0
  pawl cluster elect orders 0 --unclean
  pawl cluster elect orders 0 --unclean --replica 2`,
		RunE: func(cmd *cobra.Command, args []string) error {
			partition, err := strconv.ParseInt(args[1], 10, 32)
			if err != nil || partition < 0 {
				return cli.Usage("PARTITION %s: want a number", args[1])
			}
			req := kmsg.NewPtrElectLeadersRequest()
			req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: args[0], Partitions: []int32{int32(partition)}}}
			if unclean {
				req.ElectionType = int8(kadm.ElectLiveReplica)
			}
			chosen := cmd.Flags().Changed("replica")
			switch {
			case chosen && !unclean:
				return cli.Usage("--replica may lose acknowledged records, so it needs --unclean")
			case chosen && replica < 0:
				return cli.Usage("--replica %d: want a node id", replica)
			case chosen:
				wire.SetTag(&req.UnknownTags, wire.TagReplica, int64(replica))
			}
			return a.WithClient(cmd.Context(), args[0], func(ctx context.Context, client *kgo.Client) error {
				if chosen {
					if err := checkChoiceSupported(ctx, client); err != nil {
						return err
					}
				}
				req.TimeoutMillis = a.LimitMillis()
				return runElection(ctx, a, client, req)
			})
		},
	}
	cmd.Flags().BoolVar(&unclean, "unclean", false, "run an unclean leader election, which may lose acknowledged records")
	cmd.Flags().Int32Var(&replica, "replica", 0, "with --unclean, the node whose log the partition keeps")
	return cmd
}

// checkChoiceSupported rejects a cluster that would ignore wire.TagReplica.
func checkChoiceSupported(ctx context.Context, client *kgo.Client) error {
	s, err := look(ctx, client)
	if err == nil && s.featureLevels(ctx, client).finalized < metadata.LevelRecovery {
		err = fmt.Errorf("--replica needs %s %d; see pawl cluster upgrade", metadata.FeatureName, metadata.LevelRecovery)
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
		return fmt.Errorf("the response has no result for %s", name(topic, partition))
	}
	result := resp.Topics[0].Partitions[0]
	done, err := "elected a leader for", kerr.ErrorForCode(result.ErrorCode)
	switch {
	case errors.Is(err, kerr.ElectionNotNeeded):
		done = "nothing to do for"
	case err != nil:
		message := ""
		if result.ErrorMessage != nil {
			message = *result.ErrorMessage
		}
		return cli.OfPartition(ctx, a.Admin(client), topic, partition, cli.Because(err, message))
	}
	return a.Print(struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Elected   bool   `json:"elected"`
	}{topic, partition, err == nil}, func(w io.Writer) { fmt.Fprintln(w, done, name(topic, partition)) })
}
