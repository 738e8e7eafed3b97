package suites

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// These suites cover Fetch, with and without sessions, and the APIs that look up or delete offsets.
// record_batches.go has the helpers that build and decode batches.
//
// A suite only generates requests: Sequence.Send sends each to both Kafka and pawl, and compares the responses. d.Pick
// chooses any of its values. d.Mostly chooses its first value nine times in ten, and otherwise one of the rest.

func init() {
	register(d.Suite{Name: "fetch", Weight: 4, Run: fetchWithoutSession, Rules: fetchRules, Fields: map[string]d.Field{
		"Fetch.Topics.Partitions.RecordBatches": {Convert: decodeFetched, Ordered: true},
		"Fetch.Topics":                          {Convert: mergeTopics},
	}})
	register(d.Suite{Name: "fetch-sessions", Weight: 3, Run: fetchInSession})
	register(d.Suite{Name: "log-offsets", Weight: 4, Run: queryOffsets, Fields: map[string]d.Field{
		"ListOffsets.Topics.Partitions.Timestamp": {Convert: normalizeTimestamp},
	}})
}

// testLogs are topics that a sequence appends to and deletes from.
type testLogs struct {
	s      *d.Sequence
	topics []d.Topic
	ends   map[logKey]int64 // log end offsets
}

type logKey struct {
	topic     string
	partition int32
}

// newTestLogs creates the topics "a" and "b" with two partitions each. configs apply only to "b".
func newTestLogs(s *d.Sequence, configs ...string) *testLogs {
	return &testLogs{s, []d.Topic{createLog(s, "a", 2), createLog(s, "b", 2, configs...)}, map[logKey]int64{}}
}

// produce appends a batch to a random partition and records the new end offset.
func (l *testLogs) produce() {
	t := batchTarget{d.Pick(l.s, l.topics...), l.s.Int32N(2), newTestBatch(l.s)}
	// The codec is none, gzip, snappy or lz4.
	t.batch.header.Attributes = int16(l.s.IntN(4))
	results := sendBatches(l.s, newProduce(l.s), t)
	l.ends[logKey{t.topic.Name, t.partition}] = results[0].BaseOffset + int64(t.batch.header.NumRecords)
}

// randomOffset returns an offset in a log, or at or beyond one of its ends.
func (l *testLogs) randomOffset(t d.Topic, partition int32) int64 {
	end := l.ends[logKey{t.Name, partition}]
	return d.Mostly(l.s, d.Pick(l.s, l.s.Int64N(end+1), end), end+1, -1, -2, math.MaxInt64)
}

// forRandomPartitions calls add for a few different partitions, grouped by topic.
func (l *testLogs) forRandomPartitions(add func(t d.Topic, partitions []int32)) {
	var seen []d.Topic
	for range d.Mostly(l.s, 1+l.s.IntN(2), 0, 3) {
		t := randomTopicOrMissing(l.s, l.topics)
		if slices.ContainsFunc(seen, func(other d.Topic) bool { return other.ID == t.ID || other.Name == t.Name }) {
			continue
		}
		seen = append(seen, t)
		partitions := d.RandomSlice(l.s, d.Mostly(l.s, 1, 0), 2, func() int32 { return randomPartitionOrInvalid(l.s, t) })
		add(t, slices.Compact(partitions))
	}
}

// randomLeaderEpoch usually returns -1 (no epoch) or 0 (the current epoch), and otherwise a wrong epoch.
func (l *testLogs) randomLeaderEpoch() int32 {
	return d.Mostly(l.s, d.Pick[int32](l.s, -1, 0), 1, -2, math.MaxInt32)
}

// deleteRecords sends a DeleteRecords for topic "b" or for invalid targets.
func (l *testLogs) deleteRecords() {
	req := d.New[kmsg.DeleteRecordsRequest](l.s)
	req.TimeoutMillis = 60_000
	l.forRandomPartitions(func(t d.Topic, partitions []int32) {
		if t == l.topics[0] { // the first topic is never truncated, so lookups in it must agree exactly
			t = d.Topic{Name: l.s.Name("other"), Partitions: 1}
		}
		// 0xab marks the nonexistent topic of randomTopicOrMissing. Sometimes try an internal topic instead.
		if t.ID[0] == 0xab && l.s.Chance(30) {
			t.Name = "__consumer_offsets"
		}
		topic := kmsg.DeleteRecordsRequestTopic{Topic: t.Name}
		for _, i := range partitions {
			offset := l.randomOffset(t, i)
			topic.Partitions = append(topic.Partitions, kmsg.DeleteRecordsRequestTopicPartition{
				Partition: i, Offset: d.Pick(l.s, offset, offset/2),
			})
		}
		req.Topics = append(req.Topics, topic)
	})
	l.s.Send(req)
}

// newFetch returns a request for random partitions and offsets that waits for at most 1 ms.
func (l *testLogs) newFetch(version int16) *kmsg.FetchRequest {
	s := l.s
	req := kmsg.NewPtrFetchRequest()
	req.Version = version
	req.IsolationLevel = int8(s.IntN(2))
	req.Rack = d.Mostly(s, "", "rack")
	req.MaxWaitMillis = d.Mostly[int32](s, 0, 1, -1)
	req.MinBytes = d.Mostly[int32](s, 1, 0, -1, math.MaxInt32)
	l.forRandomPartitions(func(t d.Topic, partitions []int32) {
		topic := kmsg.FetchRequestTopic{Topic: t.Name, TopicID: t.ID}
		for _, i := range partitions {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition = i
			p.FetchOffset = l.randomOffset(t, i)
			p.CurrentLeaderEpoch = l.randomLeaderEpoch()
			p.PartitionMaxBytes = 1 << 20
			p.LogStartOffset = d.Mostly[int64](s, -1, 0, 5)
			if version >= 18 {
				p.HighWatermark = d.Pick[int64](s, math.MaxInt64, -1, 0)
			}
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = append(req.Topics, topic)
	})
	return req
}

// fetchWithoutSession mixes appends and deletions with fetches that open no session, and ends with a
// delayed fetch.
func fetchWithoutSession(s *d.Sequence) {
	l := newTestLogs(s)
	for range 120 {
		roll := s.IntN(40)
		switch {
		case roll == 0:
			l.deleteRecords()
		case roll < 10:
			l.produce()
		default:
			req := l.newFetch(s.Version(kmsg.Fetch, 4))
			req.MaxBytes = d.Mostly(s, req.MaxBytes, 0, 1, -1)
			req.IsolationLevel = d.Mostly(s, req.IsolationLevel, 0, 1, 0, 1, 2, -1)
			// Session id 0 with epoch -1 uses no session. The other values refer to a session that does not
			// exist.
			req.SessionID = d.Mostly[int32](s, 0, -5)
			req.SessionEpoch = d.Mostly[int32](s, -1, -1, 3, -2)
			for _, t := range req.Topics {
				for i := range t.Partitions {
					p := &t.Partitions[i]
					p.PartitionMaxBytes = d.Mostly(s, d.Pick(s, 1<<20, s.Int32N(500)), 0, -1)
					p.LastFetchedEpoch = d.Mostly[int32](s, -1, 0, 0, 1)
				}
			}
			s.Send(req)
		}
	}
	fetchDelayed(s)
}

// fetchDelayed starts a fetch of an empty log, and produces the batch that it must return.
func fetchDelayed(s *d.Sequence) {
	t := createLog(s, "c", 1)
	req := kmsg.NewPtrFetchRequest()
	p := kmsg.NewFetchRequestTopicPartition()
	req.Version = s.Version(kmsg.Fetch, 4)
	req.MaxWaitMillis = 20_000
	req.MinBytes = 1
	p.PartitionMaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.Name, TopicID: t.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	delayed := s.Start(req)
	sendBatches(s, newProduce(s), batchTarget{t, 0, newTestBatch(s)})
	delayed.Wait()
}

// fetchInSession opens, changes, misuses and closes incremental fetch sessions (KIP-227).
func fetchInSession(s *d.Sequence) {
	l := newTestLogs(s)
	version := s.Version(kmsg.Fetch, 7)
	// These are the session id and epoch of the next request. Epoch 0 opens a session, and -1 closes it.
	var id, epoch int32
	s.Cleanup(func() {
		s.SendUncompared(&kmsg.FetchRequest{
			Version:      version,
			ReplicaID:    -1,
			SessionID:    id,
			SessionEpoch: -1,
			ReplicaState: kmsg.NewFetchRequestReplicaState(),
		})
	})
	isolation := int8(s.IntN(2))
	for range 100 {
		roll := s.IntN(40)
		switch {
		case roll == 0:
			l.deleteRecords()
		case roll < 12:
			l.produce()
		default:
			req := l.newFetch(d.Mostly(s, version, version, version, s.Version(kmsg.Fetch, 7)))
			req.IsolationLevel = isolation
			req.MaxWaitMillis = 0
			req.SessionID = id
			req.SessionEpoch = d.Mostly(s, epoch, 0, -1, epoch+1, epoch+7)
			if epoch > 0 && s.Chance(40) {
				req.Topics = nil
			}
			if s.Chance(15) {
				l.forRandomPartitions(func(t d.Topic, partitions []int32) {
					req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{
						Topic: t.Name, TopicID: t.ID, Partitions: partitions,
					})
				})
			}
			// Follow the session as a client would: open a new one after an error or if none is left, and
			// otherwise advance the epoch.
			resp := s.Send(req).(*kmsg.FetchResponse)
			switch {
			case resp.ErrorCode != 0:
				epoch = 0
			case resp.SessionID == 0:
				id, epoch = 0, 0
			default:
				id = resp.SessionID
				epoch = req.SessionEpoch + 1
			}
		}
	}
}

// queryOffsets covers ListOffsets, OffsetForLeaderEpoch and DeleteRecords.
func queryOffsets(s *d.Sequence) {
	l := newTestLogs(s, d.Pick(s, "cleanup.policy=compact", "cleanup.policy=compact,delete", "compression.type=zstd"))
	for range 120 {
		roll := s.IntN(20)
		switch {
		case roll < 2:
			l.deleteRecords()
		case roll < 7:
			l.produce()
		case roll < 11:
			l.offsetForLeaderEpoch()
		default:
			l.listOffsets()
		}
	}
}

func (l *testLogs) listOffsets() {
	s := l.s
	req := d.New[kmsg.ListOffsetsRequest](l.s)
	req.IsolationLevel = d.Mostly(s, int8(s.IntN(2)), 0, 1, 2)
	req.TimeoutMillis = d.Mostly[int32](s, 30_000, 0, -1)
	// Replica id -1 is a consumer, and -2 a debugging client.
	req.ReplicaID = d.Mostly[int32](s, -1, -2)
	l.forRandomPartitions(func(t d.Topic, partitions []int32) {
		topic := kmsg.ListOffsetsRequestTopic{Topic: t.Name}
		if s.Chance(5) {
			partitions = append(partitions, partitions...)
		}
		for _, i := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition = i
			p.CurrentLeaderEpoch = l.randomLeaderEpoch()
			// Records are dated shortly after pastMillis. The timestamps -1 to -6 are special lookups, such
			// as latest, earliest and max timestamp.
			p.Timestamp = d.Mostly(s, d.Pick(s, pastMillis+s.Int64N(30), -1-s.Int64N(6)), 0, -7, math.MaxInt64, math.MinInt64)
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = append(req.Topics, topic)
	})
	s.Send(req)
}

func (l *testLogs) offsetForLeaderEpoch() {
	req := d.New[kmsg.OffsetForLeaderEpochRequest](l.s)
	req.ReplicaID = d.Mostly[int32](l.s, -1, -2, 2)
	l.forRandomPartitions(func(t d.Topic, partitions []int32) {
		topic := kmsg.OffsetForLeaderEpochRequestTopic{Topic: t.Name}
		for _, i := range partitions {
			topic.Partitions = append(topic.Partitions,
				kmsg.OffsetForLeaderEpochRequestTopicPartition{
					Partition:          i,
					CurrentLeaderEpoch: l.randomLeaderEpoch(),
					LeaderEpoch:        l.randomLeaderEpoch(),
				})
		}
		req.Topics = append(req.Topics, topic)
	})
	l.s.Send(req)
}
