package script

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// fetchedLog is the model of a partition, and of its entry in a fetch session.
type fetchedLog struct {
	history.Partition
	id         metadata.TopicID
	start      int64
	timestamps []record.Timestamp // by offset
	deleted    bool

	inSession bool
	position  int64
	reported  [2]int64 // the start and the end in the last response
}

func (l *fetchedLog) end() int64 { return int64(len(l.timestamps)) }

// fetchAtEdges reads two topics through one fetch session, at and beyond the edges of their logs, and looks up timestamps.
func fetchAtEdges(e *env) {
	const other = topic + "-0"
	e.bootForClients(2, e.drawTrash())
	e.create(other, 1, 1)
	newLog := func(name string, index int32) *fetchedLog {
		return &fetchedLog{Partition: history.Partition{Topic: name, Index: index}, id: e.topicID(name)}
	}
	logs := []*fetchedLog{newLog(topic, 0), newLog(topic, 1), newLog(other, 0)}
	session := kmsg.NewFetchRequest()
	session.Version, session.SessionEpoch = pick[int16](e.rng, 7, 12, 13, 17), 0
	for range 40 {
		last := logs[len(logs)-1]
		l := pick(e.rng, logs[0], logs[0], logs[1], last)
		l.change(e)
		if e.maybeReload() && session.SessionEpoch > 0 {
			e.request(1, &session, kerr.FetchSessionIDNotFound)
			session.SessionID, session.SessionEpoch = 0, 0
		}
		l.checkLookups(e)
		if usesIDs := session.Version >= 13; usesIDs && e.oneIn(15) {
			e.request(1, kafka.DeleteTopicRequest(other))
			e.create(other, 1, 1)
			last.deleted, logs = true, append(logs, newLog(other, 0))
		}
		if wrong := session; session.SessionEpoch > 1 && e.oneIn(8) {
			wrong.SessionEpoch += pick[int32](e.rng, -1, 1)
			e.request(1, &wrong, kerr.InvalidFetchSessionEpoch)
		}
		session.SessionID = fetchInSession(e, session, logs)
		session.SessionEpoch++
	}
	producer := e.connect()
	for range 5 {
		writeDuringFetch(e, producer, logs[0], logs[1])
	}
}

// writeDuringFetch appends to an idle partition of a new session, while the first fetch may be reading another partition
// of the topic from disk. That response or the next must have the record.
func writeDuringFetch(e *env, producer *kafka.Cluster, busy, idle *fetchedLog) {
	req := kafka.FetchRequest(busy.Partition, record.Offset(busy.start), 1<<20)
	req.Topics[0].TopicID, req.SessionEpoch, req.MaxWaitMillis = busy.id, 0, 0
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, kafka.FetchEntry(idle.Index, record.Offset(idle.end()), 1<<20))
	idle.timestamps = append(idle.timestamps, 0)
	produced := e.send(producer, 1, kafka.ProduceRequest(idle.Partition, e.drawBatch(record.Options{}, 0), waitLimit))
	e.RunFor(time.Duration(e.rng.Int64N(2*e.config.DiskMicros)) * time.Microsecond)
	first := e.send(e.conns, 1, req)().(*kmsg.FetchResponse)
	e.requireErrors(produced())

	next := *req
	next.SessionID, next.SessionEpoch, next.Topics = first.SessionID, 1, nil
	hasRecord := false
	for _, t := range slices.Concat(first.Topics, e.request(1, &next).(*kmsg.FetchResponse).Topics) {
		for _, p := range t.Partitions {
			hasRecord = hasRecord || p.Partition == idle.Index && len(p.RecordBatches) > 0
		}
	}
	e.require(hasRecord, "a session misses a record that was written during its last fetch")
}

// change deletes records, or appends some whose timestamps are often equal or out of order.
func (l *fetchedLog) change(e *env) {
	if e.oneIn(5) {
		below := pick(e.rng, l.start/2, l.start+1, l.start+2, l.end(), l.end()+1)
		e.Check.Deleting(l.Partition, record.Offset(below))
		e.request(1, kafka.DeleteRecordsRequest(l.Partition, record.Offset(below), waitLimit), errorIf(below > l.end(), kerr.OffsetOutOfRange))
		if below <= l.end() {
			l.start = max(l.start, below)
		}
		return
	}
	base := l.end()
	for range 1 + e.rng.IntN(4) {
		l.timestamps = append(l.timestamps, record.Timestamp(pick(e.rng, base, base+2, e.rng.Int64N(base+10))))
	}
	e.appendAt(kafka.ProduceRequest(l.Partition, e.drawBatch(record.Options{}, l.timestamps[base:]...), waitLimit), record.Offset(base), nil)
}

func (l *fetchedLog) checkLookups(e *env) {
	firstFrom := func(target record.Timestamp) int64 {
		if i := slices.IndexFunc(l.timestamps[l.start:], func(t record.Timestamp) bool { return t >= target }); i >= 0 {
			return l.start + int64(i)
		}
		return -1
	}
	target := record.Timestamp(e.rng.Int64N(l.end() + 10))
	e.requireEqual("the offset of a timestamp", e.listOffset(l.Partition, target, 0), firstFrom(target))
	greatest := slices.Max(append([]record.Timestamp{0}, l.timestamps[l.start:]...))
	e.requireEqual("the offset of the greatest timestamp", e.listOffset(l.Partition, kafka.MaxTimestamp, 0), firstFrom(greatest))
}

// fetchInSession adds, moves and removes some partitions, checks the response, and returns the session's id.
func fetchInSession(e *env, req kmsg.FetchRequest, logs []*fetchedLog) int32 {
	for i, l := range logs {
		switch {
		case req.SessionEpoch == 0 || e.oneIn(3):
			if req.SessionEpoch == 0 || !l.inSession {
				l.inSession, l.reported = true, [2]int64{-1, -1}
			}
			l.position = pick(e.rng, l.start-1, l.start, e.rng.Int64N(l.end()+1), l.end(), l.end(), l.end()+1)
			entry := kafka.FetchEntry(l.Index, record.Offset(l.position), 1<<20)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: l.Topic, TopicID: l.id, Partitions: []kmsg.FetchRequestTopicPartition{entry}})
		case i > 0 && e.oneIn(6): // a session without partitions would end
			l.inSession = false
			req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: l.Topic, TopicID: l.id, Partitions: []int32{l.Index}})
		}
	}
	resp := e.send(e.conns, 1, &req)().(*kmsg.FetchResponse)
	e.require(resp.ErrorCode == 0 && resp.SessionID != 0, "the session ends: %s", kafka.CodeName(resp.ErrorCode))
	for _, l := range logs {
		var got *kmsg.FetchResponseTopicPartition
		for _, t := range resp.Topics {
			for i, p := range t.Partitions {
				if (t.Topic == l.Topic || t.TopicID == l.id) && p.Partition == l.Index {
					got = &t.Partitions[i]
				}
			}
		}
		l.checkFetched(e, got)
	}
	return resp.SessionID
}

// checkFetched checks the partition's part of a response, which is nil if it is omitted.
func (l *fetchedLog) checkFetched(e *env, got *kmsg.FetchResponseTopicPartition) {
	want := cmp.Or(errorIf(l.deleted, kerr.UnknownTopicID), errorIf(l.position < l.start || l.position > l.end(), kerr.OffsetOutOfRange))
	bounds := [2]int64{l.start, l.end()}
	hasNews := want != nil || l.position < l.end() || l.reported != bounds
	e.requireEqual("a response has a partition", got != nil, l.inSession && hasNews)
	if got == nil {
		return
	}
	e.requireEqual("a partition's error", kerr.ErrorForCode(got.ErrorCode), want)
	l.reported = [2]int64{-1, -1}
	if want == nil {
		l.reported = bounds
		e.requireEqual("the start and the end", [2]int64{got.LogStartOffset, got.HighWatermark}, bounds)
		b, _, err := record.Cut(got.RecordBatches)
		hasPosition := err == nil && int64(b.BaseOffset()) <= l.position && l.position < int64(b.NextOffset())
		e.requireEqual("the first batch has the fetch offset", hasPosition, l.position < l.end())
	}
}
