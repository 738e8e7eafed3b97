package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
)

// schemaLookupComponent sends the registry requests of the partition table, which validates produced records. They
// go to this node's schemaRouter, which finds the coordinator.
type schemaLookupComponent struct{ node *Node }

func (schemaLookupComponent) nextWake() clock.Instant { return clock.Never }
func (schemaLookupComponent) wake(clock.Instant)      {}

func (c schemaLookupComponent) flush() bool {
	n := c.node
	requests := n.out.SchemaRequests
	n.out.SchemaRequests = nil
	for _, r := range requests {
		n.call(c, n.cfg.ID, r.Seq, r.Body)
	}
	return len(requests) > 0
}

func (c schemaLookupComponent) handleResponse(r PeerReply) {
	n := c.node
	resp, _ := r.Response.(kmsg.Response)
	n.partitionTable.SchemaResponse(uint64(r.Call), resp, r.Err, n.moment(), &n.out)
}
