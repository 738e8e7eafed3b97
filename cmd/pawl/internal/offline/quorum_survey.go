package offline

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
)

// This file is the safety check of `pawl recover quorum`: it asks the running nodes whether the quorum is
// really lost. Every quorum has an id. A recovery forms a new quorum, whose id supersedes the old one.

// runningNodes is what the other nodes say about the quorum of a stopped node.
type runningNodes struct {
	stopped   *quorumrecovery.Directory // the stopped node
	clusterID string
	reports   []cli.NodeReport // of the nodes that responded
	// unknown describes the addresses that accept connections but gave no report.
	unknown []string
}

// registeredAddresses returns the client addresses of the other nodes.
func registeredAddresses(node *quorumrecovery.Directory) (addresses []string) {
	for b := range node.Image.Brokers() {
		if b.Node != node.Node() && b.Port != 0 {
			addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
		}
	}
	return addresses
}

// queryRunningNodes asks each address for its health report. An address that cannot be connected to is taken to be
// a node that is down. One that fails in any other way may belong to a working quorum, so it is listed as
// unknown.
func queryRunningNodes(ctx context.Context, a *cli.App, addresses []string, node *quorumrecovery.Directory, clusterID string) *runningNodes {
	running := &runningNodes{stopped: node, clusterID: clusterID, unknown: []string{}}
	for _, r := range a.FetchHealthReports(ctx, slices.Compact(slices.Sorted(slices.Values(addresses)))) {
		netErr, isNetErr := errors.AsType[*net.OpError](r.Err)
		isDown := isNetErr && netErr.Op == "dial"
		switch {
		case r.Status != nil:
			running.reports = append(running.reports, r)
		case r.Err == nil:
			running.unknown = append(running.unknown, r.Address+": the node does not report its health")
		case !isDown:
			running.unknown = append(running.unknown, fmt.Sprintf("%s: %v", r.Address, r.Err))
		}
	}
	return running
}

// inSameQuorum reports whether a node belongs to the stopped node's quorum. An older release
// does not name its quorum, so there the cluster id decides.
func (n *runningNodes) inSameQuorum(r cli.NodeReport) bool {
	return quorum.ID(r.Status.Quorum) == n.stopped.Log.Quorum || r.Status.Quorum == 0 && r.ClusterID == n.clusterID
}

// recoveredQuorumNode returns a node of a quorum that was recovered later than the stopped node's, or nil.
func (n *runningNodes) recoveredQuorumNode() *cli.NodeReport {
	for _, r := range n.reports {
		if quorum.ID(r.Status.Quorum).Supersedes(n.stopped.Log.Quorum) && (r.ClusterID == "" || r.ClusterID == n.clusterID) {
			return &r
		}
	}
	return nil
}

// checkNoController returns an error if the stopped node's quorum has an active controller.
func (n *runningNodes) checkNoController() error {
	for _, r := range n.reports {
		controller := r.Status.Controller
		if n.inSameQuorum(r) && controller >= 0 && controller != int32(n.stopped.Node()) {
			return fmt.Errorf("%w: the node at %s has an active controller, node %d; start this node", quorumrecovery.ErrNotNeeded, r.Address, controller)
		}
	}
	return nil
}

// checkQuorumLost returns an error if the running nodes show that a recovery is a mistake: the quorum has a
// controller or was already recovered, a node's state is unknown, a node belongs to another cluster, or a
// majority of the voters still has its data. clusterConfirmed says that the operator has named the directory's
// cluster with --cluster-id, which permits nodes of other clusters.
func (n *runningNodes) checkQuorumLost(clusterConfirmed bool) error {
	if err := n.checkNoController(); err != nil {
		return err
	}
	if r := n.recoveredQuorumNode(); r != nil {
		return fmt.Errorf("the quorum was already recovered, and runs at %s; add --rejoin to join it, or stop its nodes first to recover from this node instead", r.Address)
	}
	if len(n.unknown) > 0 {
		return fmt.Errorf("cannot tell whether the quorum still works, because running nodes gave no answer (%s); "+
			"pass their credentials with --command-config, or stop them first", strings.Join(n.unknown, "; "))
	}
	log := n.stopped.Log
	// intact collects the voters that still have their metadata log, starting with the stopped node if it is
	// one.
	var intact []quorum.NodeID
	if log.IsVoter() {
		intact = append(intact, log.Node)
	}
	for _, r := range n.reports {
		if r.ClusterID != "" && r.ClusterID != n.clusterID && !clusterConfirmed {
			return fmt.Errorf("the directory belongs to cluster %s, but the node at %s to cluster %s; if it is the right directory, add --cluster-id %[1]s",
				advice.Quote(n.clusterID), r.Address, r.ClusterID)
		}
		// A running node counts, once, if it is in the same quorum and both it and the stopped node's log
		// say that it is a voter.
		id := quorum.NodeID(r.Status.Node)
		isIntactVoter := n.inSameQuorum(r) && isVoter(r) && slices.Contains(log.Voters, id)
		if isIntactVoter && !slices.Contains(intact, id) {
			intact = append(intact, id)
		}
	}
	if len(intact) > len(log.Voters)/2 {
		return fmt.Errorf("%w: voters %v of %v have their data directories; start this node, or stop the others first to recover anyway",
			quorumrecovery.ErrNotNeeded, intact, log.Voters)
	}
	return nil
}

// isVoter reports whether a node is a voter, as far as it knows.
func isVoter(r cli.NodeReport) bool {
	for _, n := range r.Status.Nodes {
		if n.ID == r.Status.Node {
			return n.Voter
		}
	}
	return false
}
