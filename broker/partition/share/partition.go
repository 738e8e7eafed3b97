package share

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A sharePartition is one share group's state of one partition that this broker leads (KIP-932). It is loaded from
// the share coordinator on first use, and unloaded when it is idle. It lasts for at most one leader epoch and one
// state epoch, which changes when the group's offsets are reset or deleted.
type sharePartition struct {
	sharestate.Key
	topic       string
	leaderEpoch record.LeaderEpoch
	window      window           // the start offset, and the delivery status and locks of the records from there on
	store       storeState       // what is known of the copy in the share coordinator
	deadLetters *deadLetterState // nil unless a record is archiving, that is, waits for its dead letter

	// entries has one element for each share session that includes the partition. The session that was served last is
	// at the back.
	entries list.List[entry]
	// acks are the acknowledgements that wait for the share coordinator to store a version of the window, in
	// ascending order of that version.
	acks []pendingAck
	// listing is the disk job that finds batch boundaries for the waiting fetches, or nil.
	listing *listing

	// While the broker has no lease, a fetch waits for proof that the broker still led the partition after the fetch
	// arrived. confirmedAsOf is the latest arrival time for which there is such proof, and confirmAskedAt is when the
	// broker last asked for it. Both are -1 at first.
	confirmedAsOf, confirmAskedAt clock.Instant

	wakeAt   clock.Instant // its deadline in partitionSet.timers, or clock.Never
	touched  bool          // it is in partitionSet.touched
	resuming bool          // it is being loaded to find dead letters that an earlier leader left (resume.go)
	unloaded bool
}

func (p *sharePartition) logID() storage.LogID {
	return storage.LogID{Topic: p.TopicID, Partition: p.Partition}
}

// started reports whether the start offset is known.
func (p *sharePartition) started() bool { return p.window.start >= 0 }

// inUse reports whether the partition must stay loaded: a session or the resumer needs it, or it has changes that are
// not stored, pending dead letters, or records that are locked or in backoff.
func (p *sharePartition) inUse() bool {
	w := &p.window
	return p.entries.Front() != nil || p.resuming || w.version > w.storedVersion || w.hasArchiving() || w.nextExpiry() != clock.Never
}

func (m *Manager) leaderLog(p *sharePartition) (partition.LeaderLog, error) {
	return m.cfg.LeaderLog(p.logID(), p.leaderEpoch)
}

func (m *Manager) log(level slog.Level, text string, p *sharePartition, attrs ...slog.Attr) {
	names := []slog.Attr{slog.String("group", p.Group), slog.String("topic", p.topic), slog.Int("partition", int(p.Partition))}
	m.out.LogEntries = append(m.out.LogEntries, component.LogEntry{Level: level, Text: text, Attrs: append(names, attrs...)})
}

// partitionSet holds the loaded share partitions. An event that affects one marks it as touched. Manager.Flush later
// calls advance for each touched partition, to do the work that follows from those events.
type partitionSet struct {
	m       *Manager
	byLog   map[storage.LogID][]*sharePartition // sorted by group
	touched []*sharePartition                   // those that the next Flush advances
	timers  clock.Deadlines[*sharePartition]
}

// find returns a loaded share partition or nil, and its position among those of its log.
func (ps *partitionSet) find(group string, id storage.LogID) (*sharePartition, int) {
	loaded := ps.byLog[id]
	i, ok := slices.BinarySearchFunc(loaded, group, func(p *sharePartition, group string) int { return strings.Compare(p.Group, group) })
	if !ok {
		return nil, i
	}
	return loaded[i], i
}

// leaderEpoch returns the epoch in which this broker leads a partition according to its metadata, or the error
// for a client.
func (ps *partitionSet) leaderEpoch(id storage.LogID) (record.LeaderEpoch, error) {
	image := &ps.m.image
	t, ok := image.LiveTopicByID(id.Topic)
	if !ok {
		return 0, metadata.ErrUnknownTopicID
	}
	if state, ok := image.Partition(id.Topic, id.Partition); ok {
		if state.Leader != ps.m.cfg.Self {
			return 0, replica.ErrNotLeader
		}
		return state.LeaderEpoch, nil
	}
	return 0, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, t.Name, id.Partition)
}

// open returns a share partition, and begins to load it if necessary.
func (ps *partitionSet) open(group string, id storage.LogID) (*sharePartition, error) {
	p, i := ps.find(group, id)
	if p != nil {
		return p, nil
	}
	epoch, err := ps.leaderEpoch(id)
	if err != nil {
		return nil, err
	}
	t, _ := ps.m.image.TopicByID(id.Topic)
	p = &sharePartition{
		Key:   sharestate.Key{Group: group, TopicID: id.Topic, Partition: id.Partition},
		topic: t.Name, leaderEpoch: epoch,
		window:        window{start: noStartOffset},
		store:         storeState{storedStart: noStartOffset, readWanted: true},
		confirmedAsOf: -1, confirmAskedAt: -1, wakeAt: clock.Never,
	}
	ps.byLog[id] = slices.Insert(ps.byLog[id], i, p)
	ps.touch(p)
	return p, nil
}

// unload discards a share partition with its locks. Its pending acknowledgements fail with err. Sessions keep their
// entries, so that their next fetch opens it again.
func (ps *partitionSet) unload(p *sharePartition, err error) {
	id := p.logID()
	_, i := ps.find(p.Group, id)
	ps.byLog[id] = slices.Delete(ps.byLog[id], i, i+1)
	if len(ps.byLog[id]) == 0 {
		delete(ps.byLog, id)
	}
	ps.m.requests.completeAcks(p, p.window.version, err)
	ps.m.fetcher.retryAll(p)
	ps.m.fetcher.endListing(p, nil, nil)
	ps.m.resumer.loadEnded(p)
	for e := p.entries.Front(); e != nil; e = p.entries.Front() {
		e.detach()
	}
	p.unloaded = true
	p.window.spans = nil // a timer may keep p for a while
}

// unloadDeposed unloads the share partitions whose leader epoch has ended.
func (ps *partitionSet) unloadDeposed(delta metadata.Delta) {
	if len(ps.byLog) == 0 {
		return
	}
	check := func(id storage.LogID) {
		for _, p := range slices.Clone(ps.byLog[id]) {
			epoch, err := ps.leaderEpoch(id)
			if err == nil && (epoch != p.leaderEpoch || ps.isRenamed(p)) {
				err = replica.ErrNotLeader
			}
			if err != nil {
				assert.Reached("share: partition unloaded at the end of its leader epoch")
				ps.unload(p, err)
			}
		}
	}
	for _, t := range slices.Concat(delta.Deleted, delta.Renamed) {
		for i := range t.Partitions {
			check(storage.LogID{Topic: t.ID, Partition: i})
		}
	}
	for _, state := range delta.Partitions {
		check(storage.LogID{Topic: state.Topic, Partition: state.Index})
	}
}

func (ps *partitionSet) isRenamed(p *sharePartition) bool {
	t, _ := ps.m.image.TopicByID(p.TopicID)
	return t.Name != p.topic
}

// touch makes the next Flush advance p. It must follow every change to p.
func (ps *partitionSet) touch(p *sharePartition) {
	if !p.touched {
		p.touched, ps.m.hasWork = true, true
		ps.touched = append(ps.touched, p)
	}
}

func (ps *partitionSet) wake(now clock.Instant) {
	for ps.timers.Next() <= now {
		if p, _ := ps.timers.PopDue(now); p.wakeAt <= now {
			p.wakeAt = clock.Never
			ps.touch(p)
		}
	}
}

// advanceTouched advances the touched partitions, and reports whether there were any.
func (ps *partitionSet) advanceTouched() bool {
	touched := ps.touched
	ps.touched = nil
	for _, p := range touched {
		p.touched = false
		if !p.unloaded {
			ps.advance(p)
		}
	}
	return len(touched) > 0
}

// advance does the work that is due for p. It releases expired locks and serves the waiting fetches. It then unloads
// p if that is idle. Otherwise it queues p's requests to the share coordinator and its dead letters, and sets its
// timer.
func (ps *partitionSet) advance(p *sharePartition) {
	m, now := ps.m, ps.m.at.Now
	if p.window.nextExpiry() <= now {
		p.window.expire(now, m.groupConfig(p.Group), &m.stats)
	}
	if log, err := m.leaderLog(p); err != nil {
		m.fetcher.retryAll(p)
	} else if p.started() {
		p.window.archiveDeleted(log.Start)
		m.fetcher.serve(p, log)
	}
	m.fetcher.submitListing(p)
	if !p.inUse() {
		ps.unload(p, nil)
		return
	}
	next := min(p.window.nextExpiry(), m.persister.advance(p), m.deadLetters.advance(p))
	if next < p.wakeAt {
		p.wakeAt = next
		ps.timers.Add(next, p)
	}
}
