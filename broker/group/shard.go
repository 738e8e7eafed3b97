// Package group is the state machine of the group coordinator. A Shard holds the classic
// groups, consumer groups (KIP-848) and committed offsets of one partition of
// __consumer_offsets. It does no I/O: it fills an Out with records and responses, and the
// coordinator runtime defers the responses until the records commit.
//
// Only replay changes durable state, so a live shard equals a replay of its log, which the
// simulator checks. Transient state, such as pending joins and session deadlines, is lost
// when the coordinator moves, and the members rejoin.
//
// The package uses these terms:
//   - A classic group uses JoinGroup and SyncGroup, and one of its members computes the assignment. A consumer
//     group uses ConsumerGroupHeartbeat (KIP-848), and the coordinator computes it. A simple group is an id
//     without a classic, consumer, streams or share group, and exists only if it has offsets.
//   - A static member has a group.instance.id. A pending member has been given a member id, but has not
//     joined with it yet (KIP-394).
//   - A pending offset is a commit in a transaction that is still open.
//   - The image is the cluster's metadata, and a delta lists the changes from one image to the next.
//   - A Moment, usually named at, is the time of an event. at.Now is monotonic, for deadlines. at.Time() is
//     the wall time, for records and retention. While it is unverified, that is, not confirmed by the other
//     nodes' clocks, no data expires.
//   - A timer is a value in the shard's timer heap, whose fire method runs when it is due. Timers are never
//     cancelled, so fire checks that its timer still applies.
package group

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Record is one record of __consumer_offsets. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// Out collects the effects of a call. The caller must not send a reply until every record
// produced before it, in this Out or an earlier one, has committed.
type Out struct {
	Records []Record
	Replies []wire.Reply
	Lines   []Line
	// Transactional batches follow Records, and are replayed by ReplayTransactional.
	Transactional []TxnRecords

	calls     []brokerCall
	followUps []operation // run in order, each after the records before it have been replayed
	onCommit  []operation // run once Records have committed
}

// Line is a log message.
type Line = component.Line

func (o *Out) reply(c wire.Caller, body wire.Body) {
	o.Replies = append(o.Replies, wire.Reply{Caller: c, Response: wire.Response{Body: body}})
}

// Moment is the time of an event.
type Moment = component.Moment

// Shard holds the groups and committed offsets of one partition of __consumer_offsets.
type Shard struct {
	cfg    Config
	rng    *rand.Rand // the source of member ids
	image  metadata.Image
	timers timerHeap

	loaded bool // Loaded has been called

	topicBatchBytes int // max.message.bytes of __consumer_offsets; 0 before SetImage

	// types has the groups of every type, in the order in which Loaded starts them. An id
	// belongs to two types only until the records that convert its group are replayed.
	types []groupType
	// These are the entries of types, for the code of each protocol.
	classic  classicGroups
	consumer consumerGroups
	streams  streamsGroups
	share    shareGroups

	// offsets has an entry for each group id with a committed or pending offset. The id
	// need not belong to a group of any type.
	offsets map[string]*groupOffsets
	cleanup offsetCleanup

	// pendingTxns lists the keys that each open transaction has written.
	pendingTxns map[record.ProducerID][]offsetKey
}

// New returns a shard without groups.
func New(cfg Config, rng *rand.Rand, image metadata.Image) *Shard {
	s := &Shard{
		cfg: cfg, rng: rng, image: image,
		classic: classicGroups{}, consumer: consumerGroups{}, streams: streamsGroups{},
		share:   newShareGroups(),
		offsets: map[string]*groupOffsets{}, pendingTxns: map[record.ProducerID][]offsetKey{},
	}
	s.types = []groupType{&s.classic, &s.consumer, &s.streams, &s.share}
	return s
}

// Replay applies a record of the log. It returns an error for a malformed record or an unknown
// type or version. The caller skips such a record, as Kafka does with those of a newer release.
//
// The log may be compacted to any degree: only the last record of each key matters.
func (s *Shard) Replay(r Record) error {
	if isOffsetKey(r.Key) { // most records: avoid allocating a key
		k, err := decodeOffsetKey(r.Key)
		if err != nil {
			return err
		}
		return k.replay(s, r.Value)
	}
	key, err := decodeKey(r.Key)
	if err != nil {
		return err
	}
	return key.replay(s, r.Value)
}

// ReplayAt is Replay with the record's timestamp, for use while loading. The records of a
// KIP-848 group do not say when it became empty, so with Replay the retention of its offsets
// starts again at every load.
func (s *Shard) ReplayAt(r Record, timestamp record.Timestamp) error {
	if err := s.Replay(r); err != nil {
		return err
	}
	if r.Value == nil || isOffsetKey(r.Key) {
		return nil
	}
	key, err := decodeKey(r.Key)
	// The groupEpochKey record holds the group epoch, and the last member's departure rewrites it. So if the
	// group turns out to be empty, the last such timestamp is when it became empty.
	if k, ok := key.(consumerKey); ok && k.kind == groupEpochKey {
		s.consumer[k.group].epochTimestamp = timestamp
	}
	if k, ok := key.(streamsKey); ok && k.kind == streamsEpochKey {
		s.streams[k.group].epochTimestamp = timestamp
	}
	return err
}

// Loaded must be called once the log has been replayed, before Handle and Wake. It starts the
// members' sessions and the periodic checks.
func (s *Shard) Loaded(at Moment, out *Out) {
	s.loaded = true
	for _, t := range s.types {
		t.onLoaded(s, at, out)
	}
	s.startOffsetCleanup(at, out)
}

// SetImage reports a change of the cluster's metadata, such as created or deleted topics and
// added partitions.
func (s *Shard) SetImage(image metadata.Image, delta metadata.Delta, at Moment, out *Out) {
	oldImage := s.image
	s.image = image
	s.readTopicLimit(oldImage)
	for _, t := range s.types {
		t.imageChanged(s, oldImage, delta, at, out)
	}
	s.topicsDeleted(delta, at, out)
	if len(delta.Renamed) > 0 {
		out.afterReplay(s.moveOffsets, at)
	}
}

// NextWake returns when Wake is due, or clock.Never.
func (s *Shard) NextWake() clock.Instant { return s.timers.Next() }

// Wake runs the timers that are due. It stops once their records fill half a batch, and leaves
// the remaining timers to the next call.
func (s *Shard) Wake(at Moment, out *Out) {
	size := 0 // the bytes of out.Records[:counted]
	counted := 0
	for size <= s.cfg.MaxRecordBytes/2 {
		t, ok := s.timers.PopDue(at.Now)
		if !ok {
			return
		}
		t.fire(s, at, out)
		size += batchBytes(out.Records[counted:])
		counted = len(out.Records)
	}
}

// timer is an entry of the shard's timer heap. Timers are never cancelled, so fire must check
// that its timer still applies.
type timer interface {
	fire(s *Shard, at Moment, out *Out)
}

type timerHeap = clock.Deadlines[timer]
