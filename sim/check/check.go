// Package check verifies the safety invariants that hold after every event of a
// simulated run. It observes client responses, node state, disk jobs and the
// results of recovery. Properties of the operation history are checked by
// package linearizability.
package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/logmodel"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Violation is something that was not true.
type Violation struct {
	Check string // which of the checks
	Text  string
	About []any // what Text speaks of, partitions and nodes among it
}

// Class is what makes two violations the same: the check, and what it found, but for
// numbers and particulars.
func (v *Violation) Class() string {
	text := v.Text
	if v.Check != "assertion" && v.Check != "no panic" {
		if i := strings.IndexAny(text, ":;"); i >= 0 {
			text = text[:i]
		}
	}
	words := strings.Fields(text)
	words = slices.DeleteFunc(words, func(w string) bool { return strings.ContainsAny(w, "0123456789") })
	return strings.Join(append([]string{v.Check + ":"}, words...), " ")
}

// Checker watches one run. It keeps the first violation.
type Checker struct {
	first *Violation
	parts map[history.Partition]*log
	ids   map[record.ProducerID]record.ProducerEpoch
	nodes []*node

	truths  map[storage.LogID]*truth
	names   map[history.Partition]storage.LogID // latest
	lax     map[history.Partition]bool          // may be led by who lacks something
	loose   map[history.Partition]bool          // may, if that is the power's doing and nobody else is left
	single  map[history.Partition]bool          // see SingleCopy
	offsets map[metadata.TopicID]bool           // are __consumer_offsets
	hashes  map[metadata.Offset]uint64          // of images
	newest  metadata.Image                      // that any node has had
	terms   map[quorum.Term]metadata.NodeID     // who has led the cluster
	votes   map[quorum.Vote]uint64              // the candidate, by votes without one

	lostOffset metadata.Offset // see QuorumLost
	lostTerm   quorum.Term

	modelled map[metadata.TopicID]bool // see Host.Modelled
	// spaceWasLow says that some node has measured less than twice its reserve.
	spaceWasLow bool

	changed []storage.LogID // by metadata that Image has not seen; only if Incremental

	// Incremental makes Image check only the partitions that have changed.
	Incremental bool
	// Host is needed to check retention and compaction.
	Host Host
	// Say, if not nil, is told of every change of a partition, in words.
	Say func(string)
	// Damage is what is damaged beyond repair, by partition; such a partition may
	// lose what it had, but not serve anything else in its place. With more than
	// one replica nothing is.
	Damage map[history.Partition]string
	// Unclean is how often a leader was elected that may have lacked something.
	Unclean int64
	// Shortened is how often the power took the end of a log that is not synced, and
	// Forgone how often what was committed was lost by that.
	Shortened, Forgone int64
	// Losses is how often a node has lost what was durable.
	Losses int64
	// Heard says whether the active controller must have heard from a node in time. It may be nil.
	Heard func(metadata.NodeID) bool
	// Peace says whether nothing has been in anybody's way for so long that who was behind has caught
	// up. It may be nil.
	Peace func() bool
	// Beyond says that clocks were beyond the bound that reads rest on.
	Beyond bool
	// Rotten says that bits were flipped, or sectors broken, on a running
	// machine, so that bytes may go bad after the node has checked them.
	Rotten bool
	// Changed are the files whose durable bytes were changed on a running machine.
	Changed []string
	// Dropped says that a node has read bytes to send which a failed sync may have
	// made the page cache forget, before it could know.
	Dropped bool
	// Gone says that several faults at once took all that there was of a partition.
	Gone bool
	// ReadErrors says that a read may have failed which would succeed again. The
	// node may take a log for damaged over it, until it is started anew.
	ReadErrors bool
	// Replayed is how often groups were held against a replay of their log.
	Replayed int64
	// Refusals is how often a producer was told that its sequence is wrong.
	Refusals int64
}

// log is what one partition's log has been seen to hold.
type log struct {
	batches map[record.Offset]batch // by base offset
	acked   record.Offset           // everything below was acknowledged or served
	asked   record.Offset           // everything below may be deleted: somebody has asked for that
	all     bool                    // or for the end of everything that is committed
	start   record.Offset           // everything below is deleted: somebody was told so
	rebuilt bool                    // a replica has begun anew where another began
}

// batch is what tells a batch from every other.
type batch struct {
	next     record.Offset
	producer record.ProducerID
	epoch    record.ProducerEpoch
	sequence record.Sequence
	crc      uint32 // without compression
	count    int32
	control  bool // a transaction marker
}

func identify(b record.Batch, base record.Offset) batch {
	return batch{
		next: base + record.Offset(b.LastOffsetDelta()) + 1, producer: b.ProducerID(), epoch: b.ProducerEpoch(),
		sequence: b.BaseSequence(), crc: logmodel.Checksum(b), count: b.Count(), control: b.Control(),
	}
}

// New returns a checker of a run with so many nodes.
func New(nodes int) *Checker {
	c := &Checker{
		parts: map[history.Partition]*log{}, ids: map[record.ProducerID]record.ProducerEpoch{},
		truths: map[storage.LogID]*truth{}, names: map[history.Partition]storage.LogID{}, modelled: map[metadata.TopicID]bool{},
		lax: map[history.Partition]bool{}, loose: map[history.Partition]bool{}, single: map[history.Partition]bool{}, offsets: map[metadata.TopicID]bool{}, hashes: map[metadata.Offset]uint64{}, terms: map[quorum.Term]metadata.NodeID{}, votes: map[quorum.Vote]uint64{}, Damage: map[history.Partition]string{},
	}
	for i := range nodes {
		c.nodes = append(c.nodes, &node{id: metadata.NodeID(i + 1), lives: map[storage.LogID]*life{}})
	}
	return c
}

// lone says whether a node is the whole cluster.
func (c *Checker) lone() bool { return len(c.nodes) == 1 }

// Violate records a violation, unless there is one.
func (c *Checker) Violate(check, format string, args ...any) {
	if c.first == nil && !slices.Contains(blind, check) {
		c.first = &Violation{check, fmt.Sprintf(format, args...), args}
	}
}

// First is the first violation, or nil.
func (c *Checker) First() *Violation { return c.first }

func (c *Checker) log(p history.Partition) *log {
	l := c.parts[p]
	if l == nil {
		l = &log{batches: map[record.Offset]batch{}}
		c.parts[p] = l
	}
	return l
}

// Served is a batch that a client was served. It implements client.Watcher, as
// do those after it, and those in deletion.go.
func (c *Checker) Served(p history.Partition, b record.Batch) bool {
	if c.Model(p) != nil {
		return c.servedModelled(p, b)
	}
	base := b.BaseOffset()
	if c.moved(p, base, identify(b, base)) {
		return false
	}
	c.agree("served", p, base, identify(b, base))
	return true
}

// moved says whether a batch is a committed one but for its base offset, and bytes of its log have
// changed on a disk. No CRC covers the base offset, so no client could tell.
func (c *Checker) moved(p history.Partition, base record.Offset, b batch) bool {
	id := c.names[p]
	t := c.truths[id]
	if t == nil || !slices.ContainsFunc(c.Changed, func(file string) bool { return isOf(file, id) }) {
		return false
	}
	return slices.ContainsFunc(t.eras, func(e *era) bool {
		return slices.ContainsFunc(e.committed, func(was entry) bool {
			there := was.id
			there.next += base - was.base
			return was.base != base && there == b
		})
	})
}

// Acked is a batch that a client was told is at base.
func (c *Checker) Acked(p history.Partition, base record.Offset, b record.Batch) {
	c.agree("acknowledged", p, base, identify(b, base))
}

// known holds what a client was told against what is committed.
func (c *Checker) known(how string, p history.Partition, base record.Offset, b batch) {
	t := c.truths[c.names[p]]
	if t == nil {
		return // before any node has shown the partition
	}
	for _, e := range t.eras[:len(t.eras)-1] {
		if i, ok := find(e.committed, base); ok && e.committed[i].id == b {
			return // by who led then
		}
	}
	e := t.eras[len(t.eras)-1]
	i, ok := find(e.committed, base)
	switch {
	case !ok:
		c.Violate("clients see only committed records", "%s: %s [%d, %d), but the committed offset is %d", p, how, base, b.next, e.highWatermark)
	case e.committed[i].id != b:
		c.Violate("one batch per offset", "%s offset %d: committed is %+v, %s %+v", p, base, e.committed[i].id, how, b)
	}
}

// agree holds one sight of a batch against all the others.
func (c *Checker) agree(how string, p history.Partition, base record.Offset, b batch) {
	l := c.log(p)
	if c.uncleanly(p) {
		c.known(how, p, base, b)
		return
	}
	if old, ok := l.batches[base]; ok && old != b {
		c.Violate("one batch per offset", "%s offset %d: was %+v, is now %s as %+v", p, base, old, how, b)
		return
	}
	l.batches[base] = b
	l.acked = max(l.acked, b.next)
	c.known(how, p, base, b)
}

// Spoiled is what a client got that was no batch.
func (c *Checker) Spoiled(p history.Partition, at record.Offset, what string) {
	if !c.Rotten && !c.Dropped {
		c.Violate("only produced records are served", "%s at %d: %s", p, at, what)
	}
}

// OutOfRange is an answer that makes a client lose its place: for an offset that
// it knows from the node it must never come, however little the node knows as
// yet, unless it may have been deleted.
func (c *Checker) OutOfRange(p history.Partition, at record.Offset) {
	l := c.log(p)
	if known := l.acked; at <= known && at >= c.deletable(p) && c.Damage[p] == "" {
		c.Violate("an offset that was served is in range", "%s: %d is out of range, but clients saw offset %d and deleted only below %d", p, at, known, c.deletable(p))
	}
}

// Known is an offset below which clients know of all records.
func (c *Checker) Known(p history.Partition) record.Offset { return c.log(p).acked }

// Ends is where a leader says that a log ends, to who asked when clients knew of what is below an
// offset.
func (c *Checker) Ends(p history.Partition, known, end record.Offset) {
	if end < known && !c.Beyond && !c.Gone && c.Damage[p] == "" {
		c.Violate("no stale reads", "%s ends at %d, but clients already saw end offset %d", p, end, known)
	}
}

// Severed is an answer that makes a client believe that its log was cut, over which it loses its
// place too. No CRC covers the leader epoch that it goes by.
func (c *Checker) Severed(p history.Partition, at record.Offset) {
	if !c.Rotten {
		c.OutOfRange(p, at)
	}
}

// Missed is a record that was not found by its time.
func (c *Checker) Missed(p history.Partition, what string) {
	if !c.Rotten && !c.Beyond && c.Damage[p] == "" {
		c.Violate("timestamp lookups are correct", "%s: %s", p, what)
	}
}

// Issued is an id that a producer was given.
func (c *Checker) Issued(id record.ProducerID, epoch record.ProducerEpoch) {
	if before, ok := c.ids[id]; ok {
		c.Violate("producer ids are unique", "id %d was issued with epoch %d and again with %d", id, before, epoch)
	}
	c.ids[id] = epoch
}

// Refused is an answer that a correct node does not give to a producer that
// numbers its batches as it should.
func (c *Checker) Refused(p history.Partition, what string) {
	c.Refusals++
	// Once a producer has expired, a delayed retry can set its sequence back.
	if c.Damage[p] == "" && c.Host.ProducerExpiryMillis == 0 {
		c.Violate("in-order sequences are accepted", "%s: %s", p, what)
	}
}

// Finish looks at the whole: every producer's sequences are stored once and in
// order, and no two batches overlap.
func (c *Checker) Finish() {
	for _, p := range slices.SortedFunc(maps.Keys(c.parts), history.Partition.Compare) { //pawl:total-order keys of a map are unique
		c.idempotent(p, c.parts[p])
	}
}

type producer struct {
	id    record.ProducerID
	epoch record.ProducerEpoch
}

// Forgotten says whether who wrote what is at an offset may be known to nobody any more: it
// was deleted, and a replica was built anew, as a leader's log was that began later. Then
// a batch that is sent again is stored again.
func (c *Checker) Forgotten(p history.Partition, at record.Offset) bool {
	return c.log(p).rebuilt && at < c.deletable(p)
}

func (c *Checker) idempotent(p history.Partition, l *log) {
	next, last := map[producer]record.Sequence{}, map[producer]record.Offset{}
	end := record.Offset(0)
	whole := true // nothing was left out up to here
	for _, base := range slices.Sorted(maps.Keys(l.batches)) {
		b := l.batches[base]
		if base < end {
			c.Violate("batches do not overlap", "%s: a batch ends at %d, the next begins at %d", p, end, base)
		}
		whole = whole && base == end
		end = b.next
		if b.producer == record.NoProducer || b.control {
			continue
		}
		id := producer{b.producer, b.epoch}
		want, known := next[id]
		forgotten := known && c.Forgotten(p, last[id]-1)
		if !forgotten && (b.sequence < want || whole && b.sequence != want) && !(known && c.producerMayHaveExpired(p, last[id]-1, base)) {
			c.Violate("sequences are stored once, in order", "%s offset %d: producer %d epoch %d sequence %d, want %d (known %t)", p, base, id.id, id.epoch, b.sequence, want, known)
		}
		next[id], last[id] = b.sequence.Add(b.count), b.next
	}
}
