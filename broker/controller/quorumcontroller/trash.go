package quorumcontroller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/trash"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Evictions describes the entries of the trash that a process has given up before their time, as the active controller.
type Evictions struct {
	Count int64
	Last  string // a sentence about the last one
}

// Evictions returns those of this process.
func (o *Runtime) Evictions() Evictions { return o.evictions }

// sweepTrash gives up the entries of the trash that a heartbeat asks to evict, or else those that have expired.
func (o *Runtime) sweepTrash(req *kmsg.BrokerHeartbeatRequest, now clock.Instant, clusterTime record.Timestamp, out *Output) {
	image, node := o.log.ProposedImage(), metadata.NodeID(req.BrokerID)
	if b, ok := image.Broker(node); !ok || int64(b.Epoch) != req.BrokerEpoch || !o.log.Quorum().AcceptsProposals() {
		return
	}
	ids, _ := wire.GetTagBytes(&req.UnknownTags, wire.TagTrashEvict)
	d := trash.Evict(image, node, ids)
	if len(d.Records) == 0 {
		d = o.trash.Sweep(image, now, clusterTime)
	}
	if len(d.Records) > 0 {
		out.LogEntries = append(out.LogEntries, d.LogEntries...)
		if n := len(d.Evicted); n > 0 {
			o.evictions = Evictions{o.evictions.Count + int64(n), d.Evicted[n-1].String()}
		}
		o.propose([][]metadata.Record{o.controller.WithOrphanedDenials(image, d.Records...)}, pendingResponse{}, now, out)
	}
}
