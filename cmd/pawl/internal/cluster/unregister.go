package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/hidden"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
	"github.com/pawlbroker/pawl/internal/plural"
)

func unregisterCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "unregister NODE", Short: "Unregister a decommissioned broker", Args: cli.Positional("NODE"),
		Long: `Unregister a decommissioned broker. Drain and stop it first. If it is started again, it registers again. The command warns if
the node still has replicas or a vote, which it keeps until pawl cluster drain and pawl cluster voters remove.`,
		Example: "  pawl cluster unregister 3",
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := parseNode(args[0])
			if err != nil {
				return err
			}
			return a.WithController(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				req := kmsg.NewPtrUnregisterBrokerRequest()
				req.BrokerID = node
				wire.AskForEffects(&req.UnknownTags)
				resp, err := req.RequestWith(ctx, client)
				if err != nil {
					return err
				}
				if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
					return err
				}
				effects, _ := impact.Attached(&resp.UnknownTags)
				a.PrintEffects(impact.Summary(effects))
				for _, warning := range remainingRoles(ctx, client, node) {
					fmt.Fprintln(a.Err, "warning:", warning)
				}
				return printDone(a, node, "unregistered", "the cluster")
			})
		},
	}
}

// remainingRoles describes what the cluster still expects of an unregistered node.
func remainingRoles(ctx context.Context, client *kgo.Client, node int32) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*probe.Timeout)
	defer cancel()
	s, err := fetchState(ctx, client)
	if err != nil {
		return []string{fmt.Sprintf("cannot tell whether node %d still has replicas or a vote (%v); see pawl cluster health", node, err)}
	}
	if isHidden, _ := hidden.Topics(ctx, client); isHidden {
		warnings = append(warnings, fmt.Sprintf("node %d may still be a replica of topics that you may not describe; see pawl cluster health", node))
	}
	var effects []impact.Effect
	for _, p := range s.partitions {
		if slices.Contains(p.Replicas, node) {
			const onlyComplete = false // or the controller would have rejected the request
			partition := impact.Partition{Topic: p.Topic, Index: p.Partition, Replicas: s.expectedISRSize(&p)}
			effects = append(effects, impact.RemoveReplica(partition, node, onlyComplete)...)
		}
	}
	if replicas := len(effects); replicas > 0 {
		warnings = append(warnings, impact.Summary(effects)...)
		warnings = append(warnings, fmt.Sprintf("node %d is still a replica of %s; add a node if the others are too few, and run pawl cluster drain %[1]d", node, plural.Count(replicas, "partition")))
	}
	if s.quorum != nil && slices.ContainsFunc(s.quorum.voters, func(m quorumMember) bool { return m.id == node }) {
		warnings = append(warnings, fmt.Sprintf("%s; run pawl cluster voters remove %d", impact.RemoveVoter(node)[0], node))
	}
	return warnings
}
