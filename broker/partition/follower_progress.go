package partition

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
)

// reportProgress sends the follower's synced offset to the leader, unless the leader has already
// acknowledged it. A fetch offset cannot serve for this, because followers fetch ahead of their syncs.
func (f *follower) reportProgress(p *local.Partition, at EventTime, out *Output) {
	if p.OfflineErr != nil {
		return
	}
	if durable, ok := p.Replica.Progress(f.NodeFor(p), at.Now); ok {
		out.Progress = append(out.Progress, ProgressTo{
			To: p.Replica.Leader(), Log: p.LogID(), LeaderEpoch: p.Replica.Epoch(), Durable: durable, LogStart: p.Replica.LogStart(),
		})
		f.table.isr.schedule(p) // the report may have to be resent
	}
}

// Report is a progress message with its recipient.
type Report struct {
	To  metadata.NodeID
	Req *wire.Progress
}

// GroupProgress groups progress by leader.
func GroupProgress(self metadata.NodeID, epoch metadata.BrokerEpoch, progress []ProgressTo) []Report {
	var reports []Report
	byLeader := make(map[metadata.NodeID]*wire.Progress)
	for _, p := range progress {
		req := byLeader[p.To]
		if req == nil {
			req = &wire.Progress{Node: self, BrokerEpoch: epoch}
			byLeader[p.To] = req
			reports = append(reports, Report{p.To, req})
		}
		req.Partitions = append(req.Partitions, wire.ProgressPartition{
			Topic: p.Log.Topic, Index: p.Log.Partition, LeaderEpoch: p.LeaderEpoch, Durable: p.Durable, LogStart: p.LogStart,
		})
	}
	return reports
}
