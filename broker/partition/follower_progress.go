package partition

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// ProgressTo is a follower's progress in one partition, to be sent to its leader, To. Durable is the offset
// below which the follower has synced its log.
type ProgressTo struct {
	To          metadata.NodeID
	Log         storage.LogID
	LeaderEpoch record.LeaderEpoch
	Durable     record.Offset
	LogStart    record.Offset
}

// reportProgress sends the follower's synced offset to the leader, unless the leader has already
// acknowledged it. A fetch offset cannot serve for this, because followers fetch ahead of their syncs.
func (f *follower) reportProgress(p *Partition, at Moment, out *Out) {
	if p.offlineErr != nil {
		return
	}
	if durable, ok := p.replica.Progress(f.table.nodeFor(p), at.Now); ok {
		out.Progress = append(out.Progress, ProgressTo{
			To: p.replica.Leader(), Log: p.logID(), LeaderEpoch: p.replica.Epoch(), Durable: durable, LogStart: p.replica.LogStart(),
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
