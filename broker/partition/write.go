package partition

// What appends of leaders and followers have in common.

import (
	"github.com/pawlbroker/pawl/broker/internal/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxClockLagMillis is how far the node's clock may be behind the cluster time
// and still be used to date records.
const maxClockLagMillis = 1000

// appendTime is the time given to what is appended now. A clock that has jumped
// back is not used, because the records would expire early.
func (m Moment) appendTime() record.Timestamp {
	if m.Wall < m.Cluster-maxClockLagMillis {
		return m.Cluster
	}
	return m.Wall
}

// newWrite prepares the append of batches that the replica has just accepted.
// source is the compaction state of the log that they were copied from.
func (t *Table) newWrite(p *Partition, batches []record.Batch, source storage.Compaction, at Moment) storage.Write {
	cfg := &p.topic.Config
	from, to := batches[0].BaseOffset(), p.replica.LogEnd()
	if from == p.view.End() {
		p.copied = p.view.Compaction()
	}
	p.copied = p.copied.Extended(source, from, to, from == p.replica.LogStart())
	t.disk.Issued(diskCost(batches))
	w := storage.Write{
		Log: p.log(), Batches: batches, SegmentBytes: cfg.SegmentBytes, Source: source,
		PageCache: cfg.PageCache && t.deferFlush(p, int64(to-from), at), AppendTime: record.NoTimestamp, Now: at.appendTime(),
	}
	if t.cleanupEnabled() {
		w.SegmentMillis, w.JitterMillis = cleanup.SegmentMillis(cfg), cfg.SegmentJitterMillis
	}
	return w
}

// compaction is the log's compaction state once the appends in flight are done.
func (p *Partition) compaction() storage.Compaction {
	state := p.view.Compaction()
	if p.view.End() == p.replica.LogEnd() {
		return state
	}
	return storage.Compaction{Clean: p.copied.Clean, Purged: max(state.Purged, p.copied.Purged), Reach: max(state.Reach, p.copied.Reach)}
}

// deferFlush reports whether flush.messages and flush.ms allow records to be
// acknowledged from the page cache, and schedules their flush.
func (t *Table) deferFlush(p *Partition, records int64, at Moment) bool {
	cfg := &p.topic.Config
	if cfg.FlushMessages == 0 { // a TopicConfig without flush settings
		return true
	}
	if records >= cfg.FlushMessages-p.unflushed || cfg.FlushMillis == 0 {
		p.unflushed = 0
		return false
	}
	p.unflushed += records
	t.maintenance.flushAt = min(t.maintenance.flushAt, at.Now.Add(millis(cfg.FlushMillis)))
	return true
}
