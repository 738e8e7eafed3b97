// Package replication verifies the safety invariants that hold after every event of a simulated run. It
// observes client responses, node state, disk jobs and the results of recovery. Properties of the operation
// history are checked by package linearizability.
//
// The checker keeps four models:
//
//   - The replica model (logModel) lists the batches that one replica's disk must hold. It is built from
//     the node's disk jobs.
//   - The partition model (partitionModel) lists a partition's committed batches, which are those below the
//     highest high watermark of any replica.
//   - The cleanup model (cleanup.Log) exists only for a topic with retention or compaction, called a
//     modelled topic. It decides which records may be missing.
//   - The remote model (remoteModel) exists only for a partition that is or was tiered. It lists the objects that
//     the metadata has committed. The replica model of such a partition starts at the local log start offset.
//
// These terms recur:
//
//   - An image is a node's copy of the cluster metadata at one offset of the metadata log.
//   - A view (storage.View) is a snapshot of a log's segment files, and a status (partition.Glance) is a
//     snapshot of a replica's offsets and role.
//   - The chain hash of a batch covers that batch and all before it. Logs are compared by it.
//   - An era is a span of leader epochs between two unclean elections. Within an era, no committed record
//     may be lost.
//   - A node is altered if a fault has rolled back, truncated, removed or changed its files.
//   - A node's data loss is unreported until its next process serves. Before that the controller cannot
//     know of the loss, so the node may be in an ISR although it lacks committed records.
//   - A job is a request from a node to its disk (package job), such as an append or a truncation. It is in
//     doubt if it failed but may still have changed the disk.
//   - A replica is electable if it is in the ISR or is an eligible leader replica (ELR, KIP-966).
//   - A Damage field of a status or of a recovered log is the corruption that keeps the log offline, or nil.
//
// Faults excuse some violations; see package exempt.
package replication

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/boundary"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Violation is a broken invariant.
type Violation struct {
	Check string // the name of the check
	Text  string
	About []any // the arguments of Text, which may include partitions and nodes
}

// Class returns a key that is equal for violations of the same kind: the check and its
// message without numbers and details.
func (v *Violation) Class() string {
	text := v.Text
	// The details follow the first colon or semicolon. Assertions and panics keep their whole text.
	if v.Check != "assertion" && v.Check != "no panic" {
		if i := strings.IndexAny(text, ":;"); i >= 0 {
			text = text[:i]
		}
	}
	words := strings.Fields(text)
	words = slices.DeleteFunc(words, func(w string) bool { return strings.ContainsAny(w, "0123456789") })
	return strings.Join(append([]string{v.Check + ":"}, words...), " ")
}

// Checker checks one run, and keeps only the first violation.
//
// The methods in this file check what clients report: fetched and acknowledged batches, offsets, errors and
// producer ids. They compare each report with the earlier reports of all clients (clientLog), and with the
// partition's committed batches.
type Checker struct {
	firstViolation *Violation
	clientLogs     map[history.Partition]*clientLog
	producerIDs    map[record.ProducerID]record.ProducerEpoch // every producer id that was issued
	nodes          []*nodeState

	partitions        map[storage.LogID]*partitionModel
	logIDs            map[history.Partition]storage.LogID // the latest log with each name
	uncleanAllowed    map[history.Partition]bool          // set by AllowUncleanElection
	unsyncedAllowed   map[history.Partition]bool          // set by AllowUnsyncedAppends
	singleCopyAllowed map[history.Partition]bool          // set by AllowSingleCopy
	offsetsTopics     map[metadata.TopicID]bool           // the ids that __consumer_offsets has had
	imageHashes       map[metadata.Offset]uint64          // by metadata offset
	newestImage       metadata.Image                      // the newest that any node has had
	raftLeaders       map[quorum.Term]metadata.NodeID     // by term
	votes             map[quorum.Vote]uint64              // the candidate, by voter and term

	lostQuorumOffset metadata.Offset // the last metadata offset of a lost quorum, or 0; set by QuorumLost
	lostQuorumTerm   quorum.Term     // the last term of that quorum

	cleanupTopics map[metadata.TopicID]bool // topics with retention or compaction

	remotes      map[storage.LogID]*remoteModel
	remoteOffset metadata.Offset // of the newest image that remotes reflect
	writtenKeys  map[string]bool // every key that the object store has had

	changedPartitions []storage.LogID // if Incremental, the partitions that changed since CheckImage last checked any

	// Incremental makes CheckImage check only the partitions that have changed.
	Incremental bool
	// Host gives access to the simulated nodes, such as their files and metadata.
	Host Host
	// Say, if set, is a trace function that receives a description of every change of a partition.
	Say func(string)
	// Heard, if set, reports whether a node's heartbeats must have reached the active
	// controller in time.
	Heard func(metadata.NodeID) bool
	// Peace, if set, reports whether there has been no fault for long enough that every
	// replica must have caught up.
	Peace func() bool

	// Exempt holds the exemptions of the run, for all checkers.
	Exempt *exempt.Set

	// Deprecated: Use Exempt. Only a checker from NewWithFlags reads these flags.
	Beyond, Rotten, Dropped, Gone, ReadErrors bool
	// Deprecated: Use exempt.Unrepairable.
	Damage map[history.Partition]string
	// Deprecated: Use FileChanged.
	Changed []string

	// The following fields are statistics.

	// Unclean counts unclean leader elections.
	Unclean int64
	// Shortened counts power losses that dropped the unsynced tail of a log.
	Shortened int64
	// Forgone counts the elections that lost committed records because of such a power loss.
	Forgone int64
	// Losses counts the times that a node lost durable data.
	Losses int64
	// Replayed counts comparisons of group state with a replay of its log.
	Replayed int64
	// Refusals counts the sequence errors that producers received.
	Refusals int64
}

// clientLog is what clients have observed of one partition.
type clientLog struct {
	batches            map[record.Offset]batchID // by base offset
	observedEnd        record.Offset             // everything below it was acknowledged or served
	deleteRequested    record.Offset             // a client has requested deletion below it
	deleteAllRequested bool                      // a client has requested deletion of all committed records
	confirmedStart     record.Offset             // a response has confirmed deletion below it
	replicaRebuilt     bool                      // a replica lost its early producer state; see ProducerStateMayBeLost
}

// batchID distinguishes a batch from every other.
type batchID struct {
	next     record.Offset
	producer record.ProducerID
	epoch    record.ProducerEpoch
	sequence record.Sequence
	crc      uint32 // without compression
	count    int32
	control  bool // a transaction marker
}

// batchIDOf returns the id that b has when it is stored at base.
func batchIDOf(b record.Batch, base record.Offset) batchID {
	return batchID{
		next: base + record.Offset(b.LastOffsetDelta()) + 1, producer: b.ProducerID(), epoch: b.ProducerEpoch(),
		sequence: b.BaseSequence(), crc: cleanup.Checksum(b), count: b.Count(), control: b.Control(),
	}
}

// New returns a checker for a cluster of the given size.
func New(nodes int) *Checker {
	c := &Checker{
		clientLogs:        map[history.Partition]*clientLog{},
		producerIDs:       map[record.ProducerID]record.ProducerEpoch{},
		partitions:        map[storage.LogID]*partitionModel{},
		logIDs:            map[history.Partition]storage.LogID{},
		remotes:           map[storage.LogID]*remoteModel{},
		writtenKeys:       map[string]bool{},
		cleanupTopics:     map[metadata.TopicID]bool{},
		uncleanAllowed:    map[history.Partition]bool{},
		unsyncedAllowed:   map[history.Partition]bool{},
		singleCopyAllowed: map[history.Partition]bool{},
		offsetsTopics:     map[metadata.TopicID]bool{},
		imageHashes:       map[metadata.Offset]uint64{},
		raftLeaders:       map[quorum.Term]metadata.NodeID{},
		votes:             map[quorum.Vote]uint64{},
		Exempt:            exempt.NewSet(),
		Damage:            map[history.Partition]string{},
	}
	for i := range nodes {
		c.nodes = append(c.nodes, &nodeState{
			id:             metadata.NodeID(i + 1),
			replicas:       map[storage.LogID]*replicaState{},
			unmodelledJobs: map[logInDir]int{},
			recoveredLogs:  map[logInDir]*storage.RecoveredLog{},
			longerCopies:   map[logInDir]bool{},
		})
	}
	return c
}

func (c *Checker) isSingleNode() bool { return len(c.nodes) == 1 }

// excusesCorruption reports whether a fault explains corruption that was found in a replica's files.
func (c *Checker) excusesCorruption(node *nodeState, id storage.LogID) bool {
	return c.Exempt.Excuses(node.scope(id), exempt.CorruptFile, exempt.AlteredFiles)
}

func (n *nodeState) scope(id storage.LogID) exempt.Scope {
	return exempt.Scope{Node: n.id, Partition: n.replica(id).name(id)}
}

// scopeOfFile returns the replica to which a file belongs, or the whole node for a shared file such as a journal.
func (n *nodeState) scopeOfFile(file string) exempt.Scope {
	for id := range n.replicas { //pawl:unordered at most one log matches
		if isLogFile(file, id) {
			return n.scope(id)
		}
	}
	return exempt.Node(n.id)
}

// FileCorrupted records that a fault has changed a file, or made a part of it unreadable, on a running machine.
func (c *Checker) FileCorrupted(nodeIndex int, file string) {
	scope := c.nodes[nodeIndex].scopeOfFile(file)
	c.Exempt.Grant(exempt.CorruptFile, scope)
	if strings.HasPrefix(file, "logs/") {
		c.Exempt.Grant(exempt.CorruptResponse, scope)
	}
}

// FileChanged records that a fault has changed bytes of a file, which may be ones that no CRC covers.
func (c *Checker) FileChanged(nodeIndex int, file string) {
	if strings.HasPrefix(file, "logs/") {
		c.Exempt.Grant(exempt.CorruptHeader, c.nodes[nodeIndex].scopeOfFile(file))
	}
}

// Violate records a violation, unless one is already recorded or a mutation test has disabled the check by
// changing isBlind.
func (c *Checker) Violate(check, format string, args ...any) {
	if c.firstViolation == nil && !isBlind(check) {
		c.firstViolation = &Violation{Check: check, Text: fmt.Sprintf(format, args...), About: args}
	}
}

// First returns the first violation, or nil.
func (c *Checker) First() *Violation { return c.firstViolation }

func (c *Checker) clientLog(p history.Partition) *clientLog {
	observed := c.clientLogs[p]
	if observed == nil {
		observed = &clientLog{batches: map[record.Offset]batchID{}}
		c.clientLogs[p] = observed
	}
	return observed
}

// Served checks a batch that a client fetched, and reports whether the client may use it.
// It implements kafka.Watcher, as do the other client callbacks here and in deletion.go.
func (c *Checker) Served(p history.Partition, b record.Batch) bool {
	if c.Model(p) != nil { // the topic has a cleanup model, since retention or compaction may remove records
		return c.checkServedAgainstModel(p, b)
	}
	base := b.BaseOffset()
	if c.hasCorruptBaseOffset(p, base, batchIDOf(b, base)) {
		assert.Reached("checker: batch served with a corrupt base offset")
		return false
	}
	c.checkObserved("served", p, base, batchIDOf(b, base))
	return true
}

// hasCorruptBaseOffset reports whether a batch equals a committed one except for its base
// offset, and a fault has changed its log's files. No CRC covers the base offset, so no
// client could detect that.
func (c *Checker) hasCorruptBaseOffset(p history.Partition, base record.Offset, b batchID) bool {
	id := c.logIDs[p]
	model := c.partitions[id]
	if model == nil || !c.Exempt.Holds(exempt.Partition(p), exempt.CorruptHeader) {
		return false
	}
	for _, era := range model.eras {
		for _, original := range era.committed {
			// An id depends on the base offset only through next, so move that by the difference.
			shifted := original.id
			shifted.next += base - original.base
			if original.base != base && shifted == b {
				return c.Exempt.Excuses(exempt.Partition(p), exempt.CorruptHeader)
			}
		}
	}
	return false
}

// Acked checks a batch that was acknowledged at base.
func (c *Checker) Acked(p history.Partition, base record.Offset, b record.Batch) {
	c.checkObserved("acknowledged", p, base, batchIDOf(b, base))
}

// checkCommitted checks that a batch that a client observed is committed, in the current era or an
// earlier one. how is "served" or "acknowledged", for the message.
func (c *Checker) checkCommitted(how string, p history.Partition, base record.Offset, b batchID) {
	model := c.partitions[c.logIDs[p]]
	if model == nil {
		return // no node has reported the partition yet
	}
	for _, era := range model.eras[:len(model.eras)-1] {
		if i, ok := findEntry(era.committed, base); ok && era.committed[i].id == b {
			return // committed before an unclean election
		}
	}
	era := model.eras[len(model.eras)-1]
	i, ok := findEntry(era.committed, base)
	switch {
	case !ok:
		c.Violate("clients see only committed records", "%s: %s [%d, %d), but the committed offset is %d", p, how, base, b.next, era.highWatermark)
	case era.committed[i].id != b:
		c.Violate("one batch per offset", "%s offset %d: committed is %+v, %s %+v", p, base, era.committed[i].id, how, b)
	}
}

// checkObserved compares an observation of a batch with all others at its offset, and with the committed
// records. After an unclean election an offset may hold different batches over time, so only the second
// comparison is made.
func (c *Checker) checkObserved(how string, p history.Partition, base record.Offset, b batchID) {
	observed := c.clientLog(p)
	if c.hadUncleanElection(p) {
		c.checkCommitted(how, p, base, b)
		return
	}
	if old, ok := observed.batches[base]; ok && old != b {
		c.Violate("one batch per offset", "%s offset %d: was %+v, is now %s as %+v", p, base, old, how, b)
		return
	}
	observed.batches[base] = b
	observed.observedEnd = max(observed.observedEnd, b.next)
	c.checkCommitted(how, p, base, b)
}

// Spoiled is called when a client has received bytes that are not a valid batch. That is a violation unless a disk
// fault explains it.
func (c *Checker) Spoiled(p history.Partition, offset record.Offset, problem string) {
	if !c.Exempt.Excuses(exempt.Partition(p), exempt.CorruptResponse) {
		c.Violate("only produced records are served", "%s at %d: %s", p, offset, problem)
	}
}

// OutOfRange checks an OFFSET_OUT_OF_RANGE response, which makes a consumer lose its
// position. A node must never return it for an offset that clients have seen, however stale
// the node is, unless the offset may have been deleted.
func (c *Checker) OutOfRange(p history.Partition, offset record.Offset) {
	c.checkLostPosition(p, offset, exempt.Unrepairable)
}

func (c *Checker) checkLostPosition(p history.Partition, offset record.Offset, exemptions ...exempt.Name) {
	knownEnd := c.Known(p)
	if offset <= knownEnd && offset >= c.deletableOffset(p) && !c.Exempt.Excuses(exempt.Partition(p), exemptions...) {
		c.Violate("an offset that was served is in range", "%s: %d is out of range, but clients saw offset %d and deleted only below %d",
			p, offset, knownEnd, c.deletableOffset(p))
	}
}

// Known returns the end of the records that clients have seen or had acknowledged.
func (c *Checker) Known(p history.Partition) record.Offset { return c.clientLog(p).observedEnd }

// Ends checks the end offset that a leader returned. knownEnd is the result of Known when the
// request was sent.
func (c *Checker) Ends(p history.Partition, knownEnd, end record.Offset) {
	if end < knownEnd && !c.Exempt.Excuses(exempt.Partition(p), exempt.ClockDrift, exempt.LastCopyLost, exempt.Unrepairable) {
		c.Violate("no stale reads", "%s ends at %d, but clients already saw end offset %d", p, end, knownEnd)
	}
}

// Severed checks a response that tells a consumer that the log was truncated, which also
// makes it lose its position. Corruption excuses it, because no CRC covers a batch's leader
// epoch.
func (c *Checker) Severed(p history.Partition, offset record.Offset) {
	c.checkLostPosition(p, offset, exempt.Unrepairable, exempt.CorruptResponse)
}

// Missed is called when a lookup by timestamp has returned a wrong result. That is a violation unless corruption
// or clock drift explains it.
func (c *Checker) Missed(p history.Partition, problem string) {
	if !c.Exempt.Excuses(exempt.Partition(p), exempt.ClockDrift, exempt.Unrepairable, exempt.CorruptResponse) {
		c.Violate("timestamp lookups are correct", "%s: %s", p, problem)
	}
}

// Issued checks that a producer id was not issued before.
func (c *Checker) Issued(id record.ProducerID, epoch record.ProducerEpoch) {
	if before, ok := c.producerIDs[id]; ok {
		c.Violate("producer ids are unique", "id %d was issued with epoch %d and again with %d", id, before, epoch)
	}
	c.producerIDs[id] = epoch
}

// Refused reports that a producer with correct sequence numbers received a sequence error.
func (c *Checker) Refused(p history.Partition, problem string) {
	c.Refusals++
	// Once a producer has expired, a delayed retry can set its sequence back.
	if !c.Exempt.Excuses(exempt.Partition(p), exempt.Unrepairable, exempt.ProducerExpiry) {
		c.Violate("in-order sequences are accepted", "%s: %s", p, problem)
	}
}

// Finish runs the checks that need the whole run: each producer's sequences are stored once
// and in order, and no two batches overlap.
func (c *Checker) Finish() {
	for _, p := range slices.SortedFunc(maps.Keys(c.clientLogs), history.Partition.Compare) { //pawl:total-order keys of a map are unique
		c.checkSequences(p, c.clientLogs[p])
	}
}

type producerKey struct {
	id    record.ProducerID
	epoch record.ProducerEpoch
}

// ProducerStateMayBeLost reports whether the brokers may have lost the state of the producer that wrote
// an offset: the record may be deleted, and a replica was rebuilt from a later log start. A
// retried batch may then be stored twice.
func (c *Checker) ProducerStateMayBeLost(p history.Partition, offset record.Offset) bool {
	return c.clientLog(p).replicaRebuilt && offset < c.deletableOffset(p)
}

// checkSequences checks the batches that clients have observed of a partition: they do not overlap, and
// each producer's sequence numbers increase without repeats.
func (c *Checker) checkSequences(p history.Partition, observed *clientLog) {
	nextSequence := map[producerKey]record.Sequence{}
	lastEnd := map[producerKey]record.Offset{}
	end := record.Offset(0)
	gapless := true // every batch up to here was observed
	for _, base := range slices.Sorted(maps.Keys(observed.batches)) {
		batch := observed.batches[base]
		if base < end {
			c.Violate("batches do not overlap", "%s: a batch ends at %d, the next begins at %d", p, end, base)
		}
		gapless = gapless && base == end
		end = batch.next
		if batch.producer == record.NoProducer || batch.control {
			continue
		}

		key := producerKey{batch.producer, batch.epoch}
		want, known := nextSequence[key]
		if !known {
			want = boundary.FirstSequence(key.id, key.epoch)
		}
		// A sequence must not go back. It must not skip ahead either, but that can be judged only if no
		// batch so far went unobserved. Both are excused if the brokers may have lost or expired the
		// producer's state since its previous batch.
		stateLost := known && c.ProducerStateMayBeLost(p, lastEnd[key]-1)
		goesBack := (batch.sequence-want)&math.MaxInt32 > math.MaxInt32/2 // sequences wrap around
		outOfOrder := goesBack || gapless && batch.sequence != want
		if !stateLost && outOfOrder && !(known && c.producerMayHaveExpired(p, lastEnd[key]-1, base)) {
			c.Violate("sequences are stored once, in order", "%s offset %d: producer %d epoch %d sequence %d, want %d (known %t)",
				p, base, key.id, key.epoch, batch.sequence, want, known)
		}
		nextSequence[key] = batch.sequence.Add(batch.count)
		lastEnd[key] = batch.next
	}
}
