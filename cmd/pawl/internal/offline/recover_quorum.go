package offline

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/profile"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// recoverQuorum is `pawl recover quorum`.
func recoverQuorum(a *cli.App) *cobra.Command {
	var clusterID string
	var rejoin bool
	cmd := &cobra.Command{
		Use:   "quorum",
		Short: "Rebuild the metadata quorum from one node, after a majority of the voters is lost",
		Long: `Make a stopped node the only voter of a new metadata quorum, after a majority of the voters has lost its data directories.
The node may be a voter or an observer. If several nodes still have their directories, stop them, run --dry-run on each, and
recover the one with the highest last term and, among those, the highest last entry. Then start it and the empty nodes with
their usual flags. Changes that the node had not received are lost.

Any other node that still has its directory exits when it meets the new quorum. While the recovered node runs, --rejoin
discards such a node's metadata log and keeps its partitions. Of several directories, only the one with the metadata log changes.

The command first asks the nodes at their registered addresses and at --brokers whether the quorum still works. A cluster
with TLS or SASL needs --command-config for that.`,
		Example: `  pawl recover quorum --data-dir /var/lib/pawl --dry-run
  pawl recover quorum --data-dir /var/lib/pawl
  pawl recover quorum --data-dir /var/lib/pawl --rejoin`,
	}
	cmd.Flags().StringVar(&clusterID, "cluster-id", "", "reject a directory that belongs to another cluster")
	cmd.Flags().BoolVar(&rejoin, "rejoin", false, "join a quorum that was recovered on another node")
	a.ClientFlags(cmd)
	cmd.Flag("brokers").Usage = "more running nodes to ask, host:port,... (default PAWL_BROKERS)"
	cmd.Flag("profile").Usage = "saved connection with the credentials for the running nodes"
	cmd.Annotations = map[string]string{profile.OnlyByFlag: "true"}
	// plan inspects the directory with the metadata log, and asks the running nodes before it allows a
	// recovery or a rejoin.
	plan := func(dir string, fsys vfs.FS) (recoveryPlan, error) {
		identity, node, err := readSurvivor(fsys)
		if err != nil {
			return nil, err
		}
		if clusterID != "" && clusterID != identity.ClusterID {
			return nil, fmt.Errorf("the directory belongs to cluster %s, not %s", identity.ClusterID, clusterID)
		}
		if !rejoin {
			if err := node.CheckRecoverable(); err != nil {
				return nil, err
			}
		}
		addresses := registeredAddresses(node)
		// Add --brokers only if the operator has set it, not its default address.
		if cmd.Flags().Changed("brokers") || a.Getenv("PAWL_BROKERS") != "" {
			extra, _ := cmd.Flags().GetStringSlice("brokers") // the flag exists
			addresses = append(addresses, extra...)
		}
		running := queryRunningNodes(cmd.Context(), a, addresses, node, identity.ClusterID)
		if rejoin {
			return newRejoinPlan(dir, node, running)
		}
		clusterConfirmed := clusterID != ""
		if err := running.checkQuorumLost(clusterConfirmed); err != nil {
			return nil, err
		}
		p := newQuorumPlan(dir, node, running)
		p.recheck = func() error {
			return queryRunningNodes(cmd.Context(), a, addresses, node, identity.ClusterID).checkQuorumLost(clusterConfirmed)
		}
		return p, nil
	}
	return recoveryCommand(a, cmd, func(dirs []directory) (recoveryPlan, error) {
		p, err := plan(dirs[0].path, dirs[0].files)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", dirs[0].path, err)
		}
		return p, nil
	})
}

// readSurvivor reads the identity and the metadata log of a stopped node, and checks that they name the same
// node. It adds advice to the errors for a missing or corrupt log. A survivor is a node that still has its
// metadata log after the quorum was lost.
func readSurvivor(fsys vfs.FS) (host.Identity, *quorumrecovery.Directory, error) {
	identity, err := host.ReadIdentity(fsys)
	if err != nil {
		return identity, nil, err
	}
	node, err := quorumrecovery.Read(fsys)
	switch {
	case errors.Is(err, quorum.ErrNoLog):
		err = fmt.Errorf("%w; it joins a recovered quorum as it is, and cannot be the source of one; if it has several data directories, list all of them", err)
	case errors.Is(err, quorum.ErrCorrupt), errors.As(err, new(*storage.CorruptionError)):
		err = fmt.Errorf("%w; recover the quorum on another node or from a backup", err)
	case err == nil && node.Node() != identity.Node:
		err = fmt.Errorf("%s belongs to node %d, but the metadata log to node %d", metaFileName, identity.Node, node.Node())
	}
	return identity, node, err
}
