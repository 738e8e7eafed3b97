package share

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

var testKey = Key{Group: "g:1", Log: storage.LogID{Topic: metadata.TopicID{1}}}

const lockDuration = time.Second

// fixture has a share partition that starts at offset 0, in state epoch 1 and leader epoch 1. Its log has plain
// records at offsets 0 to 2, and an aborted one at offset 3, each in its own batch. The delivery limit is 2.
type fixture struct {
	*Checker
	log       *cleanup.Log
	batches   []record.Batch
	node      NodeStatus
	stored    Snapshot
	violated  string
	lacksRoom bool
}

func newFixture() *fixture {
	f := &fixture{log: cleanup.New(func() (_, _ record.Timestamp) { return 0, 0 })}
	f.Checker = New(Host{
		Log:          func(storage.LogID) *cleanup.Log { return f.log },
		Topic:        func(metadata.TopicID) (string, bool) { return "jobs", true },
		MayBeCorrupt: func() bool { return false },
		MayLackRoom:  func() bool { return f.lacksRoom },
		MayBeRemote:  func(string, int32, record.Offset) bool { return false },
		Violate: func(check, format string, args ...any) {
			f.violated = cmp.Or(f.violated, check+": "+fmt.Sprintf(format, args...))
		},
		Count: func(string) {},
	})
	for range 3 {
		f.append(job().Build(record.Options{}))
	}
	f.append(job().Build(record.Options{Producer: &record.Producer{ID: 7}, Transactional: true}))
	f.append(record.NewMarker(7, 0, record.Marker{}, 0))

	f.Configured(testKey.Group, Settings{LockDuration: lockDuration, DeliveryLimit: 2, MaxLocks: 10, ReadCommitted: true, FromEarliest: true, DeadLetters: true, CopyRecords: true})
	f.stored = Snapshot{StateEpoch: 1, LeaderEpoch: 1}
	f.store(noOffset)
	f.store(0)
	f.lead(1)
	return f
}

var jobHeader = record.Header{Key: "h", Value: []byte("1")}

func job() *record.Builder { return record.NewBuilder().Append(0, []byte("k"), []byte("v"), jobHeader) }

func (f *fixture) append(b record.Batch) {
	b.Assign(f.log.HighWatermark(), 0)
	f.log.Append(b, 0, 0)
	f.log.Commit(0, b.BaseOffset())
	f.batches = append(f.batches, b)
}

// lead makes later requests go to the leader of an epoch, which has loaded the stored state epoch.
func (f *fixture) lead(epoch record.LeaderEpoch) {
	f.node = NodeStatus{
		Process: Process{Node: metadata.NodeID(epoch)}, StateEpochs: map[Key]int32{testKey: f.stored.StateEpoch},
		LeaderEpoch: func(storage.LogID) record.LeaderEpoch { return epoch },
	}
}

// failOver stores leader epoch 2, and makes later requests go to its leader.
func (f *fixture) failOver() {
	f.stored.LeaderEpoch = 2
	f.store(f.stored.Start, f.stored.Batches...)
	f.lead(2)
}

func stateKey() []byte {
	return kbin.AppendInt32(kbin.AppendUuid(kbin.AppendString([]byte{0, 0}, testKey.Group), testKey.Log.Topic), 0)
}

// store commits a snapshot with the epochs of f.stored.
func (f *fixture) store(start record.Offset, batches ...StateBatch) {
	f.stored.Start, f.stored.Batches = start, batches
	v := kbin.AppendInt32(kbin.AppendInt32(make([]byte, 6), f.stored.StateEpoch), int32(f.stored.LeaderEpoch))
	v = append(kbin.AppendInt64(v, int64(start)), make([]byte, 16)...)
	v = kbin.AppendCompactArrayLen(v, len(batches))
	for _, b := range batches {
		v = kbin.AppendInt64(kbin.AppendInt64(v, int64(b.Base)), int64(b.Next-1))
		v = append(kbin.AppendInt16(kbin.AppendInt8(v, int8(b.State)), b.Count), 0)
	}
	f.StateCommitted(stateKey(), append(v, 0))
}

func one(offset record.Offset, state DeliveryState, count int16) StateBatch {
	return StateBatch{offset, offset + 1, state, count}
}

func (f *fixture) reset(start record.Offset) {
	f.ResetRequested(&kmsg.AlterShareGroupOffsetsRequest{GroupID: testKey.Group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: int64(start)}},
	}}})
	f.stored.StateEpoch++
	f.store(start)
}

func acquired(offset int64, count int16) kmsg.ShareFetchResponseTopicPartition {
	return kmsg.ShareFetchResponseTopicPartition{AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{FirstOffset: offset, LastOffset: offset, DeliveryCount: count}}}
}

// fetch has a member open a session and acquire an offset. The member's number is also that of its connection.
func (f *fixture) fetch(member uint64, offset int64, count int16) {
	x := f.Begin(f.node, member, &kmsg.ShareFetchRequest{GroupID: new(testKey.Group), MemberID: new(fmt.Sprint(member))})
	topic := kmsg.ShareFetchResponseTopic{TopicID: testKey.Log.Topic, Partitions: []kmsg.ShareFetchResponseTopicPartition{acquired(offset, count)}}
	f.End(x, f.node, &kmsg.ShareFetchResponse{Topics: []kmsg.ShareFetchResponseTopic{topic}})
}

// ack begins an acknowledgement, and returns the function that ends it with an error code.
func (f *fixture) ack(member uint64, offset int64, kind AckType) (end func(code int16)) {
	batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{int8(kind)}}
	x := f.Begin(f.node, member, &kmsg.ShareAcknowledgeRequest{
		GroupID: new(testKey.Group), MemberID: new(fmt.Sprint(member)), ShareSessionEpoch: 1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: testKey.Log.Topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{batch},
		}}}},
	})
	return func(code int16) {
		topic := kmsg.ShareAcknowledgeResponseTopic{TopicID: testKey.Log.Topic, Partitions: []kmsg.ShareAcknowledgeResponseTopicPartition{{ErrorCode: code}}}
		f.End(x, f.node, &kmsg.ShareAcknowledgeResponse{Topics: []kmsg.ShareAcknowledgeResponseTopic{topic}})
	}
}

// accept delivers and accepts the record at the start offset.
func (f *fixture) accept() {
	offset := int64(f.stored.Start)
	f.fetch(1, offset, 1)
	end := f.ack(1, offset, Accept)
	f.store(f.stored.Start + 1)
	end(0)
}

// reject delivers and rejects offset 0, which becomes archiving.
func (f *fixture) reject() {
	f.fetch(1, 0, 1)
	end := f.ack(1, 0, Reject)
	f.store(0, one(0, Archiving, 1))
	end(0)
}

// storeBehindLetter rejects offset 0, and stores a state of the aborted record, which was never delivered.
func (f *fixture) storeBehindLetter(state DeliveryState, count int16) {
	f.reject()
	f.store(0, one(0, Archiving, 1), one(3, state, count))
}

// release delivers and releases offset 0.
func (f *fixture) release() {
	f.fetch(1, 0, 1)
	end := f.ack(1, 0, Release)
	f.store(0, one(0, Available, 1))
	end(0)
}

// writeLetter commits a dead letter of offset 0. Without a value it has no key either.
func (f *fixture) writeLetter(value string, headers ...record.Header) {
	f.DeadLetterCommitted(newLetter(value, headers...))
}

// rejectByDefault is like writeLetter, for a default topic and a source that has had each of the settings in turn.
func (f *fixture) rejectByDefault(settings []metadata.Config, value string, headers ...record.Header) {
	for _, s := range settings {
		f.TopicConfigured(testKey.Log.Topic, []metadata.Config{s})
	}
	f.reject()
	f.DefaultLetterCommitted(testKey.Group, newLetter(value, headers...), false)
}

var (
	compacted = metadata.Config{Name: "cleanup.policy", Value: "compact,delete"}
	bounded   = metadata.Config{Name: "retention.bytes", Value: "1000"}
	unbounded = metadata.Config{Name: "retention.bytes", Value: "-1"}
)

func newLetter(value string, headers ...record.Header) record.Record {
	for _, h := range [][2]string{{"topic", "jobs"}, {"partition", "0"}, {"offset", "0"}, {"group", testKey.Group}, {"delivery.count", "1"}, {"message", ""}, {"topic.id", metadata.TopicID(testKey.Log.Topic).String()}} {
		headers = append(headers, record.Header{Key: letterHeaderPrefix + h[0], Value: []byte(h[1])})
	}
	letters := cleanup.New(func() (_, _ record.Timestamp) { return 0, 0 })
	b := record.NewBuilder().Append(0, []byte("k"), []byte(value), headers...).Build(record.Options{})
	if value == "" {
		b = record.NewBuilder().Append(0, nil, nil, headers...).Build(record.Options{})
	}
	b.Assign(0, 0)
	letters.Append(b, 0, 0)
	return letters.Commit(0, 0).Records[0].Record
}

// rejectWithoutCopy gives offset 0 a value, rejects it, and commits a dead letter with only the broker's headers.
func (f *fixture) rejectWithoutCopy(value string) {
	f.partition(testKey).committed(0).Value = []byte(value)
	f.reject()
	f.writeLetter("")
}

// grow adds a partition, and stores its first state.
func (f *fixture) grow(start record.Offset) {
	added := testKey
	added.Log.Partition++
	f.PartitionCreated(added.Log)
	f.stateStored(f.partition(added), Snapshot{StateEpoch: 2, Start: start})
}

func (f *fixture) deliver(offset int64, batch record.Batch) {
	got := acquired(offset, 1)
	got.Records = batch
	f.CheckDelivery(testKey, &got)
}

func (f *fixture) describe(start, lag int64) {
	f.CheckDescription(f.Progress(testKey), &kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{StartOffset: start, Lag: lag}, true)
}

func (f *fixture) load(states map[Key]Snapshot) {
	f.CheckLoaded(states, func(Key) bool { return true })
}

func (f *fixture) disconnect(member uint64) { f.ConnClosed(f.node.Process, member, f.node.Now) }

func (f *fixture) wait(d time.Duration) { f.node.Now = f.node.Now.Add(d) }

func TestChecks(t *testing.T) {
	invalid := kerr.InvalidRecordState.Code
	for _, test := range []struct {
		name string
		run  func(*fixture)
		// check and text begin the violation. They are empty for a correct history.
		check, text string
	}{
		{"redelivery after expiry", func(f *fixture) { f.fetch(1, 0, 1); f.wait(lockDuration); f.fetch(2, 0, 2) }, "", ""},
		{"redelivery after a disconnection", func(f *fixture) { f.fetch(1, 0, 1); f.disconnect(1); f.fetch(2, 0, 2) }, "", ""},
		{"redelivery by the next leader", func(f *fixture) { f.fetch(1, 0, 1); f.failOver(); f.fetch(2, 0, 1) }, "", ""},
		{"overlapping locks", func(f *fixture) { f.fetch(1, 0, 1); f.fetch(2, 0, 2) }, CheckLocks, "a locked record"},
		{"ignored renewal", func(f *fixture) {
			f.fetch(1, 0, 1)
			f.wait(lockDuration / 2)
			f.ack(1, 0, Renew)(0)
			f.wait(lockDuration / 2)
			f.fetch(2, 0, 2)
		}, CheckLocks, "a locked record"},
		{"lost lock", func(f *fixture) { f.fetch(1, 0, 1); f.ack(1, 0, Accept)(invalid) }, CheckLocks, "a member loses"},
		{"another's record", func(f *fixture) { f.fetch(1, 0, 1); f.ack(2, 0, Release)(0) }, CheckLocks, "a member acknowledges another's"},
		{"undelivered record", func(f *fixture) { f.ack(1, 0, Release)(0) }, CheckLocks, "a member acknowledges a record that was never"},
		{"lock of a closed session", func(f *fixture) {
			f.fetch(1, 0, 1)
			f.disconnect(1)
			f.ack(1, 0, Release)(0)
		}, CheckLocks, "a lock outlasts"},

		{"redelivery after a reset", func(f *fixture) { f.accept(); f.reset(0); f.lead(1); f.fetch(2, 0, 1) }, "", ""},
		{"redelivered accept", func(f *fixture) { f.accept(); f.failOver(); f.fetch(2, 0, 2) }, CheckConfirmed, "an accepted"},
		{"unstored accept", func(f *fixture) { f.fetch(1, 0, 1); f.ack(1, 0, Accept)(0) }, CheckConfirmed, "an acknowledgement is confirmed before"},

		{"deleted record skipped", func(f *fixture) { f.log.Deletable = 1; f.store(1) }, "", ""},
		{"record skipped", func(f *fixture) { f.store(1) }, CheckStartOffset, "a record is finished without"},
		{"invalid request applied", func(f *fixture) {
			f.fetch(1, 0, 1)
			end := f.ack(1, 0, Accept)
			f.store(1)
			end(kerr.InvalidRequest.Code)
		}, CheckStartOffset, "a record is finished without"},

		{"repeated count", func(f *fixture) { f.release(); f.fetch(2, 0, 1) }, CheckDeliveryCount, "a leader repeats"},
		{"forgotten count", func(f *fixture) { f.release(); f.failOver(); f.fetch(2, 0, 1) }, CheckDeliveryCount, "a count does not exceed"},
		{"counts joined behind a dead letter", func(f *fixture) { f.storeBehindLetter(Archived, 1) }, "", ""},
		{"joined count that no record has", func(f *fixture) { f.storeBehindLetter(Archived, 2) }, CheckDeliveryCount, "a stored count exceeds"},
		{"joined count of an unfinished record", func(f *fixture) { f.storeBehindLetter(Available, 1) }, CheckDeliveryCount, "a stored count exceeds"},
		{"joined count without a dead letter", func(f *fixture) { f.fetch(1, 0, 1); f.store(0, one(3, Archived, 1)) }, CheckDeliveryCount, "a stored count exceeds"},
		{"count above the limit", func(f *fixture) { f.fetch(1, 0, 3) }, CheckDeliveryCount, "a count is out of range"},

		{"deposed leader confirms", func(f *fixture) { f.fetch(1, 0, 1); f.failOver(); f.lead(1); f.ack(1, 0, Accept)(0) }, CheckFencing, "a fenced leader"},
		{"accept from before a reset", func(f *fixture) { f.fetch(1, 0, 1); f.reset(0); f.ack(1, 0, Accept)(0) }, CheckFencing, "a fenced leader"},
		{"start offset falls", func(f *fixture) { f.accept(); f.store(0) }, CheckFencing, "the stored state goes back"},
		{"reset without a request", func(f *fixture) { f.accept(); f.stored.StateEpoch++; f.store(0) }, CheckFencing, "the stored state goes back"},
		{"deletion without a request", func(f *fixture) { f.StateCommitted(stateKey(), nil) }, CheckFencing, "state is deleted"},

		{"dead letter", func(f *fixture) { f.reject(); f.writeLetter("v", jobHeader); f.store(1) }, "", ""},
		{"rejection stored with a reset", func(f *fixture) { f.fetch(1, 0, 1); f.ack(1, 0, Reject); f.reset(0); f.writeLetter("v", jobHeader) }, "", ""},
		{"dead letter before its write", func(f *fixture) { f.fetch(1, 0, 1); f.ack(1, 0, Reject); f.writeLetter("v", jobHeader) }, CheckDeadLetters, "a dead letter's record"},
		{"rejected record dropped", func(f *fixture) { f.reject(); f.store(1) }, CheckDeadLetters, "a record is archived without"},
		{"exhausted record dropped", func(f *fixture) { f.release(); f.fetch(1, 0, 2); f.store(1) }, CheckDeadLetters, "a record is archived without"},
		{"dead letter of an accepted record", func(f *fixture) { f.accept(); f.writeLetter("v", jobHeader) }, CheckDeadLetters, "a dead letter's record"},
		{"lost headers", func(f *fixture) { f.reject(); f.writeLetter("v") }, CheckLetterCopy, "a dead letter differs"},
		{"wrong value", func(f *fixture) { f.reject(); f.writeLetter("w", jobHeader) }, CheckLetterCopy, "a dead letter differs"},
		{"oversized record", func(f *fixture) { f.rejectWithoutCopy(strings.Repeat("ab", MaxLetterBytes)) }, "", ""},
		{"large record not compressed", func(f *fixture) { f.rejectWithoutCopy(strings.Repeat("a", MaxLetterBytes)) }, CheckLetterCopy, "a dead letter differs"},
		{"small record not copied", func(f *fixture) { f.rejectWithoutCopy("v") }, CheckLetterCopy, "a dead letter differs"},
		{"no default copy", func(f *fixture) { f.rejectByDefault([]metadata.Config{unbounded}, "") }, CheckLetterCopy, "a dead letter differs"},
		{"no default copy of a bounded topic", func(f *fixture) { f.rejectByDefault([]metadata.Config{bounded, unbounded}, "") }, "", ""},
		{"no default copy in a bounded queue", func(f *fixture) { f.QueueLimited(); f.rejectByDefault(nil, "") }, "", ""},
		{"no default copy without room", func(f *fixture) { f.lacksRoom = true; f.rejectByDefault(nil, "") }, "", ""},
		{"wrong default copy without room", func(f *fixture) { f.lacksRoom = true; f.rejectByDefault(nil, "w", jobHeader) }, CheckLetterCopy, "a dead letter differs"},
		{"wrong default copy of a bounded topic", func(f *fixture) { f.rejectByDefault([]metadata.Config{bounded}, "w", jobHeader) }, CheckLetterCopy, "a dead letter differs"},
		{"default copy of a compacted topic", func(f *fixture) { f.rejectByDefault([]metadata.Config{compacted}, "v", jobHeader) }, CheckLetterPrivacy, "a default dead letter keeps"},
		{"default copy before compaction", func(f *fixture) { f.rejectByDefault([]metadata.Config{unbounded, compacted}, "v", jobHeader) }, "", ""},
		{"reset after a dead letter", func(f *fixture) { f.reject(); f.writeLetter("v", jobHeader); f.reset(1) }, "", ""},
		{"reset before a dead letter", func(f *fixture) { f.reject(); f.reset(1) }, CheckDeadLetters, "a reset or deletion"},

		{"added partition", func(f *fixture) { f.grow(0) }, "", ""},
		{"added partition without a start", func(f *fixture) { f.grow(noOffset) }, CheckAdded, ""},

		{"loaded state", func(f *fixture) { f.release(); f.load(map[Key]Snapshot{testKey: f.stored}) }, "", ""},
		{"old state loaded", func(f *fixture) { old := f.stored; f.release(); f.load(map[Key]Snapshot{testKey: old}) }, CheckReplay, "a coordinator's state differs"},
		{"deleted state loaded", func(f *fixture) { f.load(map[Key]Snapshot{testKey: f.stored, {}: {}}) }, CheckReplay, "a coordinator has deleted"},

		{"record and marker", func(f *fixture) { f.deliver(0, f.batches[0]); f.deliver(4, f.batches[4]) }, "", ""},
		{"foreign batch", func(f *fixture) { f.deliver(0, record.NewBuilder().Append(0, nil, nil).Build(record.Options{})) }, CheckDelivered, "a batch"},
		{"uncommitted offset", func(f *fixture) { f.fetch(1, 5, 1) }, CheckDelivered, "an uncommitted"},
		{"aborted record", func(f *fixture) { f.deliver(3, f.batches[3]) }, CheckIsolation, ""},
		{"false gap", func(f *fixture) { f.deliver(1, f.batches[0]) }, CheckGaps, ""},

		{"description", func(f *fixture) { f.accept(); f.describe(1, 4) }, "", ""},
		{"stale start offset", func(f *fixture) { f.accept(); f.describe(0, 4) }, CheckDescription, "wrong start"},
		{"low lag", func(f *fixture) { f.describe(0, 2) }, CheckDescription, "wrong lag"},
		{"high lag", func(f *fixture) { f.accept(); f.describe(1, 5) }, CheckDescription, "wrong lag"},
	} {
		f := newFixture()
		test.run(f)
		if test.check == "" && f.violated != "" || test.check != "" && !strings.HasPrefix(f.violated, test.check+": "+test.text) {
			t.Errorf("%s: got %q, want %q", test.name, f.violated, test.check+": "+test.text)
		}
	}
}

func TestUnfinished(t *testing.T) {
	f := newFixture()
	f.reject()
	if f.Unfinished(testKey) == "" {
		t.Error("a pending dead letter counts as finished")
	}
	f.writeLetter("v", jobHeader)
	f.store(1)
	f.accept()
	if f.Unfinished(testKey) == "" {
		t.Error("an undelivered record counts as finished")
	}
	f.accept()
	if got := f.Unfinished(testKey) + f.violated; got != "" {
		t.Errorf("only an aborted record and its marker remain, but got %q", got)
	}
}

func TestBackoff(t *testing.T) {
	abandon := func(f *fixture) { f.fetch(1, 0, 1) }
	for _, test := range []struct {
		name  string
		fail  func(*fixture)
		wait  time.Duration
		early bool
	}{
		{"early after a release", (*fixture).release, time.Second - 1, true},
		{"in time after a release", (*fixture).release, time.Second, false},
		{"early after an expiry", abandon, lockDuration + time.Second - 1, true},
		{"in time after an expiry", abandon, lockDuration + time.Second, false},
		{"new leader", func(f *fixture) { f.release(); f.failOver() }, 0, false},
	} {
		f := newFixture()
		f.group(testKey.Group).minBackoff = Backoff{Initial: time.Second, Max: time.Minute}
		test.fail(f)
		f.node.Now = f.node.Now.Add(test.wait)
		f.fetch(2, 0, 2)
		if strings.HasPrefix(f.violated, CheckBackoff) != test.early {
			t.Errorf("%s: got violation %q", test.name, f.violated)
		}
	}
}
