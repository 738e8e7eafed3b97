// Package share checks share groups (KIP-932) and their dead letters (KIP-1191). It compares three sources:
//
//   - The fetches and acknowledgements that nodes receive, with their responses, whether or not those reach the
//     consumer. A request and its response are an exchange.
//   - The committed records of __share_group_state and of the dead-letter topic.
//   - The models of the consumed partitions (cleanup.Log), which know each record's transaction and whether
//     retention or compaction may have removed it.
//
// A node applies a request's acknowledgements when it arrives, and acquires records when it responds.
//
// A record is finished once it is stored as acknowledged or archived, or the stored start offset has passed it. A
// reset of a group's offsets starts a new state epoch, and each state epoch of a share partition is checked by
// itself.
package share

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// The names of the checks.
const (
	CheckLocks         = "acquisition locks are exclusive"
	CheckConfirmed     = "confirmed records are not redelivered"
	CheckDrained       = "every queued record is finished"
	CheckStartOffset   = "only processed or removed records are finished"
	CheckDeliveryCount = "delivery counts rise"
	CheckBackoff       = "released records wait for their backoff"
	CheckWait          = "a share fetch waits only for missing records"
	CheckFencing       = "stale share state writes change nothing"
	CheckDeadLetters   = "rejected and exhausted records reach the dead-letter topic"
	CheckAdded         = "added partitions are consumed from their start"
	CheckReplay        = "share state survives compaction"

	CheckDelivered     = "share consumers get the committed records"
	CheckIsolation     = "read_committed share groups get no aborted or open records"
	CheckGaps          = "acquired offsets have their records"
	CheckLetterCopy    = "dead letters keep their records"
	CheckLetterPrivacy = "a default dead-letter topic reveals no record"
	CheckDescription   = "described share offsets match the stored state"
)

// Host gives the checker what only the simulator knows.
type Host struct {
	// Log returns the model of a consumed partition, also after its topic was deleted.
	Log func(storage.LogID) *cleanup.Log
	// Topic returns the name that a topic has or had, and whether it still exists.
	Topic func(metadata.TopicID) (name string, exists bool)
	// MayBeCorrupt reports whether a fault may have changed the bytes that a node sends.
	MayBeCorrupt func() bool
	// MayLackRoom reports whether some disk has had too little room for default copies.
	MayLackRoom func() bool
	// MayBeRemote reports whether some replica may have a record only in the object store.
	MayBeRemote func(topic string, partition int32, offset record.Offset) bool
	Violate     func(check, format string, args ...any)
	Count       func(event string)
}

// Key identifies a share partition.
type Key struct {
	Group string
	Log   storage.LogID
}

// sequence is the checker's logical time, which orders the events that it is told about. The first value is 1.
type sequence uint64

// Checker checks the share groups of one run.
type Checker struct {
	host       Host
	now        sequence
	groups     map[string]*groupSettings
	partitions map[Key]*partition
	ordered    []*partition // in the order of their creation
	sessions   map[sessionKey]*session
	added      map[Key]bool // created after the group had subscribed to the topic
	// queueEverLimited is set once some default dead-letter topic may have had retention.bytes.
	queueEverLimited bool
	policies         map[metadata.TopicID]sourcePolicy
	resets           []reset // the operator's requests to reset or delete offsets
}

// New returns a checker that has seen nothing.
func New(host Host) *Checker {
	return &Checker{
		host: host, groups: map[string]*groupSettings{}, partitions: map[Key]*partition{}, sessions: map[sessionKey]*session{},
		added: map[Key]bool{}, policies: map[metadata.TopicID]sourcePolicy{},
	}
}

func (c *Checker) tick() sequence {
	c.now++
	return c.now
}

// partition is the model of a share partition.
type partition struct {
	Key
	topic string
	log   *cleanup.Log
	group *groupSettings
	// epochs lists the state epochs that were stored in __share_group_state, oldest first.
	epochs []*stateEpoch
	// deleted says that the last of them has ended without a successor.
	deleted bool
	// subscribed says that a subscription has stored it without a start offset.
	subscribed bool
	// snapshot is the last committed record of the share partition, unless it is deleted.
	snapshot Snapshot
	// letters has, for each offset, when its latest dead letter was committed.
	letters map[record.Offset]sequence
}

func (p *partition) String() string {
	return fmt.Sprintf("%s-%d of group %q", p.topic, p.Log.Partition, p.Group)
}

func (c *Checker) partition(key Key) *partition {
	p := c.partitions[key]
	if p == nil {
		topic, _ := c.host.Topic(key.Log.Topic)
		p = &partition{Key: key, topic: topic, log: c.host.Log(key.Log), group: c.group(key.Group), letters: map[record.Offset]sequence{}}
		c.partitions[key] = p
		c.ordered = append(c.ordered, p)
	}
	return p
}

// current returns the state epoch that is stored now, or nil.
func (p *partition) current() *stateEpoch {
	if len(p.epochs) == 0 || p.deleted {
		return nil
	}
	return p.epochs[len(p.epochs)-1]
}

// committed returns the committed record at an offset, or nil.
func (p *partition) committed(offset record.Offset) *cleanup.Record {
	if records := p.log.CommittedFrom(offset); len(records) > 0 && records[0].Offset == offset {
		return records[0]
	}
	return nil
}

// maySkip reports whether the group may finish a committed record without processing it.
func (p *partition) maySkip(r *cleanup.Record) bool {
	return r.State == cleanup.Marker || r.State == cleanup.Aborted && p.group.everReadCommitted || p.log.MayBeRemoved(r)
}

// HighWatermark returns the end of a partition's committed records.
func (c *Checker) HighWatermark(id storage.LogID) record.Offset {
	return c.host.Log(id).HighWatermark()
}
