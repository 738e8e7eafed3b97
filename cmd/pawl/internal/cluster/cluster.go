// Package cluster implements `pawl cluster`: health checks, partition reassignment,
// leader election, quorum membership and upgrades.
//
// Each broker runs a health monitor, which reports the cluster's problems and alerts
// as a health.Status. The feature level is like Kafka's metadata.version: it enables
// new behavior for the whole cluster, and is raised once every node supports it.
package cluster

import (
	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/clusterfile"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/rebalance"
)

// Command is `pawl cluster`.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "cluster", Short: "Inspect and administer a cluster",
		Example: `  pawl cluster health
  pawl cluster move orders 0 --to 1,2,3
  pawl cluster rebalance --wait
  pawl cluster drain 3`,
	}
	cli.RequireSubcommand(cmd)
	a.ClientFlags(cmd)
	cmd.AddCommand(
		infoCommand(a), healthCommand(a), alertsCommand(a), nodesCommand(a),
		moveCommand(a), movesCommand(a), drainCommand(a), leadersCommand(a), electCommand(a),
		votersCommand(a), unregisterCommand(a), upgradeCommand(a), scenarioCommand(a),
		rebalance.Command(a), cordonCommand(a), uncordonCommand(a), configCommand(a), dirsCommand(a), clientsCommand(a),
	)
	cmd.AddCommand(clusterfile.Commands(a)...)
	return cmd
}
