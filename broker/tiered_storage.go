package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// tierComponent connects the partition table's tier.Manager to the object store and to the active controller.
// The manager decides what tiered storage uploads, downloads and removes, and does no I/O itself.
type tierComponent struct{ node *Node }

func (tc tierComponent) nextWake() clock.Instant { return tc.node.partitionTable.Tier().NextWake() }

// wake does nothing, because flush notices the timers that are due.
func (tc tierComponent) wake(clock.Instant) {}

// handleResponse is never called, because requests go through Node.callController.
func (tc tierComponent) handleResponse(PeerReply) {}

// flush submits the manager's tasks to the object store, and asks the controller to commit its changes to the
// partitions' lists of objects. It reports whether the manager had work.
func (tc tierComponent) flush() bool {
	n := tc.node
	manager := n.partitionTable.Tier()
	if n.objects.enabled() {
		manager.SetController(n.cluster.partitionsOpen && n.Leader() == n.cfg.ID)
	}
	if manager.NeedsStore() {
		n.cluster.membership.SetNoStore(!n.objects.usable)
	}
	if !manager.HasWork() && manager.NextWake() > n.env.Clock.Now() {
		return false
	}
	out := n.partitionTable.FlushTier(n.moment(), &n.out)
	for _, task := range out.Tasks {
		n.objects.submit(task)
	}
	if out.Claim != nil {
		n.callController(&wire.AlterRemoteLog{Node: n.cfg.ID, BrokerEpoch: n.cluster.membership.Epoch(), Claim: out.Claim}, func(kmsg.Response) {})
	}
	if len(out.Commit) > 0 {
		req := &wire.AlterRemoteLog{
			Node:        n.cfg.ID,
			BrokerEpoch: n.cluster.membership.Epoch(),
			Store:       n.objects.storeID(),
			Changes:     out.Commit,
		}
		n.callController(req, func(kmsg.Response) { manager.CommitDone(n.moment()) })
	}
	return true
}
