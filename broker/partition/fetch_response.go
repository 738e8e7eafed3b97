package partition

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file builds and sends Fetch responses from the per-partition results in fetch.parts.
//
// Every fetch has a session (KIP-227) with one entry per partition. A full fetch creates the session, and its
// response lists all partitions. Later, incremental fetches list only those that have changed. So each entry
// remembers what the last response said. An entry is ready while its partition may have something to report,
// and Settle ends that until the partition changes.

// respond sends the response. Only its first batch may exceed the size limits.
func (h *fetchHandler) respond(f *fetch, out *Out) {
	b := responseBuilder{t: h.table, f: f, left: f.maxBytes}
	for i := range f.parts {
		fp := &f.parts[i]
		// Count the records that a consumer is sent. If it keeps fetching the same offset, its checksums are
		// probably failing, and the log is inspected for corruption (refetch.go).
		if b.add(fp); f.consumer() && fp.region.Len > 0 && fp.deferred == 0 {
			h.table.repairSource.served(fp.part, fp.entry.Offset, f.arrived, out)
		}
	}
	s := f.session
	h.finish(f)
	resp := &wire.FetchResponse{Version: f.version, SessionID: s.ID(), Topics: b.topics, Nodes: h.table.nodesOf(b.leaders, h.table.node.Self, f.listener)}
	// A session without an id is a temporary one, for a fetcher that uses no session.
	if s.ID() == 0 {
		h.dropSession(s)
	}
	out.reply(f.caller, wire.Response{Body: resp})
}

// respondEmpty responds without partitions. An existing session continues, and a new one is
// not created, since its first response must be complete.
func (h *fetchHandler) respondEmpty(f *fetch, out *Out) {
	if f.session.Full() { // a full fetch, whose session is new
		h.dropSession(f.session)
	}
	h.respond(f, out)
}

// reject fails a whole fetch.
func (h *fetchHandler) reject(f *fetch, err error, out *Out) {
	if f.state == completed {
		return
	}
	h.finish(f)
	out.reply(f.caller, wire.Response{Body: &wire.FetchResponse{Version: f.version, ErrorCode: wire.Code(err)}})
}

// finish marks a fetch as completed and releases it.
func (h *fetchHandler) finish(f *fetch) {
	f.state = completed
	h.untrack(f)
	f.session, f.parts = nil, nil
}

// responseBuilder groups the partitions of a response by topic.
type responseBuilder struct {
	t    *Table
	f    *fetch
	left int64 // bytes of records that still fit
	// some is set once the response has records.
	some    bool
	topics  []wire.FetchTopic
	places  map[*session.Topic]int // in topics
	leaders []metadata.NodeID      // named in errors; the response gives their addresses (KIP-951)
}

// add appends a partition to the response, and records in its session entry what the fetcher was told.
// Records that exceed the size limits are left for the next fetch.
func (b *responseBuilder) add(fp *fetchPart) {
	e := fp.entry
	if e.Session() != b.f.session {
		return // it was dropped from the session meanwhile
	}
	b.t.counters.fetched(fp.part, fp.code)
	records := fp.region.Len > 0
	if records && b.some && fp.region.Len > min(b.left, int64(e.MaxBytes)) {
		records, fp.deferred = false, fp.region.Len
	}
	part := wire.FetchPartition{
		Partition: e.Index(), ErrorCode: fp.code, HighWatermark: fp.highWatermark, LastStableOffset: fp.lastStable,
		LogStartOffset: fp.logStart, More: fp.more,
	}
	// As in Kafka, the list of aborted transactions is null except in two cases:
	//
	//   - A read_committed fetch has read the partition. It has not if there is an error, or if fp.more has a
	//     diverging epoch or redirects the fetcher.
	//   - The partition is unknown or unauthorized (fp.part is nil). Its list is empty.
	if b.f.readCommitted && fp.code == wire.CodeNone && fp.more == nil || fp.part == nil && fp.code != wire.Code(replica.ErrNotLeader) {
		part.Aborted = &fp.aborted
	}
	if records {
		part.Records, part.Compaction = fp.region, fp.compaction
		b.left -= fp.region.Len
		b.some = true
		b.count(fp.part, fp.region.Len)
	}
	if fp.more != nil && fp.more.Leader != metadata.NoNode {
		b.leaders = append(b.leaders, fp.more.Leader)
	}
	topic := b.topic(e.Topic())
	topic.Partitions = append(topic.Partitions, part)
	// Record what was sent. After Fail, the next response includes the partition again. After Tell, it does
	// so only if there are records or these offsets have changed.
	switch {
	case fp.code != wire.CodeNone || fp.more != nil:
		e.Fail()
	default:
		e.Tell(fp.highWatermark, fp.logStart, records)
		// Settle an entry with nothing left to send, provided that it watches its partition, whose next
		// change makes it ready again. If the fetch waited for read jobs (f.read), the entry stays ready,
		// because new records may have arrived during that wait.
		if !records && fp.deferred == 0 && e.Watched() && !b.f.read {
			b.f.session.Settle(e)
		}
	}
}

func (b *responseBuilder) count(p *Partition, bytes int64) {
	if b.f.peer == wire.NoPeer {
		b.t.Stats.BytesOut += bytes
		p.topic.traffic.BytesOut += bytes
	} else {
		b.t.Stats.ReplicatedBytesOut += bytes
		b.t.throttles.sent(p, b.f.peer, bytes)
	}
}

// topic returns the response's entry for a topic, adding it if necessary.
func (b *responseBuilder) topic(of *session.Topic) *wire.FetchTopic {
	if i, ok := b.places[of]; ok {
		return &b.topics[i]
	}
	if b.places == nil {
		b.places = make(map[*session.Topic]int, 1)
	}
	b.places[of] = len(b.topics)
	b.topics = append(b.topics, wire.FetchTopic{Topic: of.Name, TopicID: of.ID})
	return &b.topics[len(b.topics)-1]
}
