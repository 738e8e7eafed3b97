package partition

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
)

// respond sends the response. Only its first batch may exceed the size limits.
func (h *fetchHandler) respond(f *pendingFetch, at EventTime, out *Output) {
	b := responseBuilder{table: h.table, fetch: f, bytesLeft: f.maxBytes}
	for i := range f.partitions {
		result := &f.partitions[i]
		b.add(result) // sends the records in result.region, or sets deferredBytes if they do not fit
		if f.isConsumer() && result.region.Len > 0 && result.deferredBytes == 0 && result.remote == nil {
			h.table.repairer.RecordServed(result.partition, result.entry.Offset, f.arrived, out)
		}
		if f.peer != wire.NoPeer && result.region.Len > 0 && result.deferredBytes == 0 {
			h.table.copies.transferred(result.partition, f.peer, result.entry.Offset, result.region.Len, at.Now)
		}
	}
	s := f.session
	resp := &wire.FetchResponse{
		Version:   f.version,
		SessionID: s.ID(),
		Topics:    b.topics,
		Nodes:     h.EndpointsOf(b.leaders, f.listener),
		Partial:   f.streamContinues(at.Now),
	}
	sendReply(f.caller, wire.Response{Body: resp}, out)
	if resp.Partial {
		h.continueStream(f, at, out)
		return
	}
	h.finish(f)
	if s.ID() == 0 {
		h.dropSession(s)
	}
}

// respondEmpty responds without partitions. An existing session continues, and a new one is
// not created, since its first response must be complete.
func (h *fetchHandler) respondEmpty(f *pendingFetch, at EventTime, out *Output) {
	if f.session.Full() { // a full fetch, whose session is new
		h.dropSession(f.session)
	}
	h.respond(f, at, out)
}

// reject fails a whole fetch.
func (h *fetchHandler) reject(f *pendingFetch, err error, out *Output) {
	if f.state == fetchCompleted {
		return
	}
	h.finish(f)
	sendReply(f.caller, wire.Response{Body: &wire.FetchResponse{Version: f.version, ErrorCode: wire.Code(err)}}, out)
}

func (h *fetchHandler) finish(f *pendingFetch) {
	f.state = fetchCompleted
	h.untrack(f)
	h.releasePartitions(f)
	f.session = nil
}

// releasePartitions empties f.partitions, and keeps its memory for the next fetch unless it is large.
func (h *fetchHandler) releasePartitions(f *pendingFetch) {
	const maxSparePartitions = 1024
	if n := cap(f.partitions); n > cap(h.sparePartitions) && n <= maxSparePartitions {
		clear(f.partitions)
		h.sparePartitions = f.partitions[:0]
	}
	f.partitions = nil
}

// responseBuilder groups the partitions of a response by topic.
type responseBuilder struct {
	table      *Table
	fetch      *pendingFetch
	bytesLeft  int64 // bytes of records that still fit
	hasRecords bool
	topics     []wire.FetchTopic
	first      *session.Topic         // that of topics[0]
	topicIndex map[*session.Topic]int // of the others in topics
	leaders    []metadata.NodeID      // named in errors; the response gives their addresses (KIP-951)
}

// add appends a partition to the response, and records in its session entry what the fetcher was told.
// Records that exceed the size limits are left for the next fetch.
func (b *responseBuilder) add(result *responsePartition) {
	e := result.entry
	if e.Session() != b.fetch.session {
		return // it was dropped from the session meanwhile
	}
	b.table.counters.countFetch(b.fetch, result.partition, result.errorCode)
	// This is not counted as a failure, because the wait may be for a quota, and the store has its own alert.
	if b.fetch.isFalseGap(&result.readResult, e) {
		result.failFalseGap()
	}
	hasRecords := result.region.Len > 0
	if hasRecords && b.hasRecords && result.region.Len > min(b.bytesLeft, int64(e.MaxBytes)) {
		hasRecords = false
		result.deferredBytes = result.region.Len
	}
	part := wire.FetchPartition{
		Partition: e.Index(), ErrorCode: result.errorCode, HighWatermark: result.highWatermark, LastStableOffset: result.lastStable,
		LogStartOffset: result.logStart, More: result.more,
	}

	// As in Kafka, the list of aborted transactions is null except in two cases:
	//
	//   - A read_committed fetch has read the partition. It has not if there is an error, or if the result
	//     has a diverging epoch or redirects the fetcher.
	//   - The partition is unknown or unauthorized. Its list is empty.
	wasReadCommitted := b.fetch.readCommitted && result.errorCode == wire.CodeNone && result.more == nil
	unknownOrUnauthorized := result.partition == nil && result.errorCode != wire.Code(replica.ErrNotLeader)
	// A backup gets it too with records from an object, whose markers may be lost.
	backsUpObject := b.fetch.forBackup && hasRecords && result.remote != nil
	if wasReadCommitted || unknownOrUnauthorized || backsUpObject {
		part.Aborted = new(result.aborted)
	}
	if hasRecords {
		part.Records, part.Compaction, part.ExpiredBelow = result.region, result.compaction, result.expiredBelow
		if b.fetch.stream != nil {
			part.Records = b.table.writer.fromMemory(part.Records)
		}
		b.bytesLeft -= result.region.Len
		b.hasRecords = true
		b.countBytes(result.partition, result.region.Len)
	}
	if result.more != nil && result.more.Leader != metadata.NoNode {
		b.leaders = append(b.leaders, result.more.Leader)
	}
	topic := b.topic(e.Topic())
	if topic.Partitions == nil && len(b.topics) == 1 { // often the only topic
		topic.Partitions = make([]wire.FetchPartition, 0, len(b.fetch.partitions))
	}

	// After an error, the next response includes the partition again. Otherwise it does so only if there are records or
	// these offsets have changed.
	switch {
	case result.errorCode != wire.CodeNone || result.more != nil:
		e.MarkFailed()
	default:
		e.MarkSent(result.highWatermark, result.logStart, hasRecords)
		// After read jobs the entry stays ready, because records may have arrived meanwhile.
		if !hasRecords && result.deferredBytes == 0 && !result.awaitsRemote && e.Watched() && !b.fetch.usedReadJobs {
			b.fetch.session.MarkIdle(e)
		}
	}
	part.Held = b.fetch.stream != nil && b.table.fetches.advanceOrHold(b.fetch, result, &part)
	topic.Partitions = append(topic.Partitions, part)
}

func (b *responseBuilder) countBytes(p *local.Partition, bytes int64) {
	if b.fetch.peer == wire.NoPeer {
		b.table.Stats.BytesOut += bytes
		p.Topic.Traffic.BytesOut += bytes
	} else {
		b.table.Stats.ReplicatedBytesOut += bytes
		b.table.throttles.recordSent(p, b.fetch.peer, bytes)
	}
}

// topic returns the response's entry for a topic, adding it if necessary.
func (b *responseBuilder) topic(t *session.Topic) *wire.FetchTopic {
	if t == b.first {
		return &b.topics[0]
	}
	if i, ok := b.topicIndex[t]; ok {
		return &b.topics[i]
	}
	switch len(b.topics) {
	case 0:
		b.first = t
	case 1:
		b.topicIndex = map[*session.Topic]int{t: 1}
	default:
		b.topicIndex[t] = len(b.topics)
	}
	b.topics = append(b.topics, wire.FetchTopic{Topic: t.Name, TopicID: t.ID})
	return &b.topics[len(b.topics)-1]
}
