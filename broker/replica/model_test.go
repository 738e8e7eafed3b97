package replica

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// This model has three replicas of one partition, an idealized controller, and a network
// that drops, delays and reorders messages. Each replica has an in-memory disk. A crash
// loses unsynced appends, even if followers have fetched them. Every batch has one record
// and a unique number.
//
// Invariants after every step:
//
//   - acknowledged records are on the disk of every replica that the controller may
//     elect, except replicas that know that their logs are corrupt and refuse to serve;
//   - a committed offset never changes its record on any replica whose high watermark is
//     above it;
//   - a leader that may serve consumers has committed all acknowledged records;
//   - each epoch has one leader.
//
// Once the faults stop, all replicas must be in sync with the same, fully committed log.

// modelNode is a node with its disk, its queued disk jobs and its process.
type modelNode struct {
	node       Node
	disk       []record.Batch
	jobs       []task        // queued by the process
	cache      int           // how many of the first jobs are in the page cache
	unreported int           // how many of those have not been reported to the process
	done       []task        // finished jobs whose results the process has not seen
	r          *Replica      // nil while the process is down
	saved      record.Offset // high watermark in a checkpoint
	corrupt    bool          // the log is corrupt, and the process knows it
	known      int           // how many metadata states the process has applied
	lease      clock.Instant
}

// task is a disk job: an append, a truncation or a reset.
type task struct {
	batches []record.Batch
	early   bool // the process wants to know when it is in the page cache
	cut     bool
	end     record.Offset
	refused bool
}

// log returns the readable part of the node's log.
func (s *modelNode) log() []record.Batch {
	log := slices.Clone(s.disk)
	for _, j := range s.jobs[:s.cache] {
		log = append(log, j.batches...)
	}
	return log
}

// state is the metadata: the partition and the brokers.
type state struct {
	leader  metadata.NodeID
	epoch   record.LeaderEpoch
	version metadata.PartitionEpoch
	isr     []metadata.NodeID
	elr     []metadata.NodeID
	brokers []Broker
}

// packet is a message in flight.
type packet struct {
	to   metadata.NodeID // 0: the controller
	from metadata.NodeID
	what any
}

type (
	fetchRequest struct {
		epoch  record.LeaderEpoch
		offset record.Offset
		last   record.LeaderEpoch
	}
	fetchResponse struct {
		fetchRequest
		batches       []record.Batch
		highWatermark record.Offset
		diverges      bool
		at            Divergence
	}
	lost struct { // the fetch of a follower with a corrupt log
		epoch   record.LeaderEpoch
		process metadata.BrokerEpoch
	}
	discardAllowed struct{ epoch record.LeaderEpoch } // the leader allows the follower to discard its log
	decided        struct {
		Proposal
		ProposalOutcome
	}
)

type world struct {
	t         *rapid.T
	min       int
	now       clock.Instant
	sites     map[metadata.NodeID]*modelNode
	history   []state // of the metadata; the last is the controller's
	net       []packet
	unique    uint64
	committed []record.Batch
	acked     record.Offset   // everything below was acknowledged
	all       map[Ticket]bool // produces with acks=all
	leaders   map[record.LeaderEpoch]metadata.NodeID
	nextEpoch metadata.BrokerEpoch
	healing   bool // no more faults
	corrupted bool // some log has been corrupted
}

var everyone = []metadata.NodeID{1, 2, 3}

func newWorld(t *rapid.T) *world {
	w := &world{
		t: t, min: rapid.IntRange(1, 2).Draw(t, "min isr"), sites: map[metadata.NodeID]*modelNode{}, now: 1000,
		all: map[Ticket]bool{}, leaders: map[record.LeaderEpoch]metadata.NodeID{}, nextEpoch: 10,
	}
	first := state{leader: 1, isr: everyone}
	for _, id := range everyone {
		w.nextEpoch++
		first.brokers = append(first.brokers, Broker{ID: id, Epoch: w.nextEpoch, Active: true})
	}
	w.history = []state{first}
	for _, id := range everyone {
		s := &modelNode{node: Node{Self: id, MaxLag: 20 * time.Millisecond, Retry: 5 * time.Millisecond}}
		w.sites[id] = s
		w.boot(s)
	}
	return w
}

func (w *world) controller() *state { return &w.history[len(w.history)-1] }

// change appends a new metadata state.
func (w *world) change(f func(*state)) {
	next := *w.controller()
	next.isr, next.elr, next.brokers = slices.Clone(next.isr), slices.Clone(next.elr), slices.Clone(next.brokers)
	f(&next)
	next.version++
	w.history = append(w.history, next)
}

func (st *state) broker(id metadata.NodeID) *Broker { return &st.brokers[id-1] }

// without takes a node out of the ISR, by the rules of KIP-966.
func (st *state) without(id metadata.NodeID, min int) {
	old := st.isr
	st.isr = slices.DeleteFunc(slices.Clone(st.isr), func(n metadata.NodeID) bool { return n == id })
	if len(st.isr) < min {
		for _, n := range old {
			if !slices.Contains(st.isr, n) && !slices.Contains(st.elr, n) {
				st.elr = append(st.elr, n)
			}
		}
	}
	st.grown(min)
}

// grown applies the consequences of an ISR expansion.
func (st *state) grown(min int) {
	if len(st.isr) >= min {
		st.elr = nil
	}
	st.elr = slices.DeleteFunc(st.elr, func(n metadata.NodeID) bool { return slices.Contains(st.isr, n) })
}

// elect elects a leader unless the partition has an active one.
func (st *state) elect() {
	ok := func(n metadata.NodeID) bool { return st.broker(n).Active }
	if st.leader != metadata.NoNode && ok(st.leader) && slices.Contains(st.isr, st.leader) {
		return
	}
	was := st.leader
	st.leader = metadata.NoNode
	for _, n := range st.isr {
		if ok(n) {
			st.leader = n
			break
		}
	}
	if len(st.isr) == 0 {
		for _, n := range st.elr {
			if ok(n) {
				st.leader, st.isr = n, []metadata.NodeID{n}
				st.grown(1 << 10)
				break
			}
		}
	}
	if st.leader != was || was != metadata.NoNode {
		st.epoch++
	}
}

// boot starts a node's process on what is on its disk.
func (w *world) boot(s *modelNode) {
	var epochs []EpochStart
	for i, b := range s.disk {
		if n := len(epochs); n == 0 || epochs[n-1].Epoch < b.LeaderEpoch() {
			epochs = append(epochs, EpochStart{Epoch: b.LeaderEpoch(), Start: record.Offset(i)})
		}
	}
	s.r = New(0, record.Offset(len(s.disk)), s.saved, epochs)
	s.jobs, s.done, s.known, s.lease = nil, nil, 0, 0
	s.cache, s.unreported = 0, 0
}

// apply gives a process the next metadata state. A new process starts with the newest
// state that the node had, as from a snapshot.
func (w *world) apply(s *modelNode) {
	if s.r == nil || s.known == len(w.history) {
		return
	}
	st := &w.history[s.known]
	s.known++
	s.node.Brokers, s.node.Epoch = st.brokers, st.broker(s.node.Self).Epoch
	var out Out
	s.r.Wake(&s.node, w.now, &out)
	w.act(s, &out)
	out = Out{}
	s.r.Assigned(&PartitionState{
		Leader: st.leader, LeaderEpoch: st.epoch, Epoch: st.version, Replicas: everyone, ISR: st.isr, ELR: st.elr, MinISR: w.min,
	}, &s.node, w.now, &out)
	w.act(s, &out)
}

// act performs a replica's actions.
func (w *world) act(s *modelNode, out *Out) {
	for _, d := range out.Done {
		if d.Err == nil && w.all[d.Ticket] {
			w.acked = max(w.acked, d.Base+1)
		}
	}
	if out.Propose != nil {
		w.net = append(w.net, packet{0, s.node.Self, *out.Propose})
	}
	if s.r == nil {
		return
	}
	if durable, ok := s.r.Progress(&s.node, w.now); ok {
		w.net = append(w.net, packet{s.r.Leader(), s.node.Self, Report{s.node.Self, s.node.Epoch, s.r.Epoch(), durable, s.r.LogStart(), false}})
	}
	w.commit(s)
}

// commit records what the replica considers committed.
func (w *world) commit(s *modelNode) {
	hw := s.r.HighWatermark()
	if s.r.truncating {
		return // its disk may be ahead of it
	}
	for i := record.Offset(0); i < hw; i++ {
		b := s.disk[i]
		switch {
		case int(i) < len(w.committed):
			if string(w.committed[i]) != string(b) {
				w.t.Fatalf("node %d has another record at %d than was committed", s.node.Self, i)
			}
		case !s.r.IsActiveLeader():
			w.t.Fatalf("follower %d takes %d for committed, which no leader did", s.node.Self, i)
		default:
			w.committed = append(w.committed, b)
		}
	}
}

func (w *world) pick(what string) *modelNode {
	return w.sites[rapid.SampledFrom(everyone).Draw(w.t, what)]
}

func (w *world) odds(in int) bool { return rapid.IntRange(1, in).Draw(w.t, "odds") == 1 }

// Produce sends a batch to every node. Only a leader accepts it.
func (w *world) Produce(t *rapid.T) {
	w.t = t
	for _, id := range everyone {
		s := w.sites[id]
		if s.r == nil || !s.r.IsActiveLeader() || s.r.UnderMinISR() || s.corrupt {
			continue
		}
		w.unique++
		b := batch(1)
		binary.BigEndian.PutUint64(b[27:], w.unique)
		all := !w.odds(4)
		w.all[Ticket(w.unique)] = all
		if _, err := s.r.Produce(b, all, Ticket(w.unique)); err != nil {
			w.t.Fatal(err)
		}
		s.jobs = append(s.jobs, task{batches: []record.Batch{b}, early: s.r.HasFollowers()})
	}
}

// Write moves an append into the page cache, after which it cannot be rejected, or
// reports such an append to the process.
func (w *world) Write(t *rapid.T) {
	w.t = t
	s := w.pick("node")
	if s.unreported > 0 && w.odds(2) {
		w.tell(s)
		return
	}
	if s.cache == len(s.jobs) || s.jobs[s.cache].cut || s.jobs[s.cache].batches[0].BaseOffset() != record.Offset(len(s.log())) {
		t.Skip("nothing to be written")
	}
	s.cache++
	s.unreported++
}

// tell reports the oldest unreported append in the page cache, if the process asked for
// that.
func (w *world) tell(s *modelNode) {
	j := s.jobs[s.cache-s.unreported]
	s.unreported--
	if j.early {
		s.r.MakeVisible(j.batches[len(j.batches)-1].NextOffset())
	}
}

// Run runs a disk job, or delivers the result of one.
func (w *world) Run(t *rapid.T) {
	w.t = t
	s := w.pick("node")
	if len(s.done) > 0 && (len(s.jobs) == 0 || w.odds(2)) {
		w.seeDone(s)
	} else if len(s.jobs) > 0 {
		if s.cache > 0 && s.unreported == s.cache {
			w.tell(s) // before the report that it is synced
		}
		w.runJob(s, !w.healing && s.cache == 0 && w.odds(20))
	}
}

func (w *world) runJob(s *modelNode, full bool) {
	j := s.jobs[0]
	s.jobs = s.jobs[1:]
	s.cache = max(0, s.cache-1)
	s.unreported = min(s.unreported, s.cache)
	switch {
	case full, !j.cut && j.batches[0].BaseOffset() != record.Offset(len(s.disk)):
		j.refused = true
	case j.cut:
		if int(j.end) < len(s.disk) {
			s.disk = slices.Clone(s.disk[:j.end])
		}
		j.end = record.Offset(len(s.disk))
	default:
		s.disk = append(s.disk[:len(s.disk):len(s.disk)], j.batches...)
	}
	s.done = append(s.done, j)
}

func (w *world) seeDone(s *modelNode) {
	j := s.done[0]
	s.done = s.done[1:]
	var out Out
	switch {
	case j.cut && j.refused:
		s.r.TruncateFailed(w.now.Add(time.Millisecond), &out)
	case j.cut:
		var epochs []EpochStart
		for i, b := range s.disk[:j.end] {
			if n := len(epochs); n == 0 || epochs[n-1].Epoch < b.LeaderEpoch() {
				epochs = append(epochs, EpochStart{Epoch: b.LeaderEpoch(), Start: record.Offset(i)})
			}
		}
		s.corrupt = s.corrupt && j.end > 0
		s.r.Truncated(0, j.end, epochs, &out)
	case j.refused:
		s.r.AppendFailed(errFull, w.now.Add(time.Millisecond), &out)
	default:
		s.r.AppendSynced(w.now, &out)
	}
	w.act(s, &out)
}

var errFull = fmt.Errorf("no space")

// Fetch sends a follower's fetch request.
func (w *world) Fetch(t *rapid.T) {
	w.t = t
	w.fetch(w.pick("node"))
}

func (w *world) fetch(s *modelNode) {
	if s.r == nil || !s.r.Following() {
		return
	}
	if p := s.r.Position(w.now); s.corrupt {
		w.net = append(w.net, packet{s.r.Leader(), s.node.Self, lost{s.r.Epoch(), s.node.Epoch}})
	} else if !p.Paused {
		w.net = append(w.net, packet{s.r.Leader(), s.node.Self, fetchRequest{s.r.Epoch(), p.Offset, p.Last}})
	}
}

// Deliver delivers any one message in flight.
func (w *world) Deliver(t *rapid.T) {
	w.t = t
	if len(w.net) == 0 {
		t.Skip("nothing is on its way")
	}
	w.deliver(rapid.IntRange(0, len(w.net)-1).Draw(t, "message"))
}

func (w *world) deliver(i int) {
	p := w.net[i]
	if w.healing || !w.odds(10) { // otherwise it may be delivered again
		w.net = slices.Delete(w.net, i, i+1)
	}
	if p.to == 0 {
		w.decide(p.from, p.what.(Proposal))
		return
	}
	s := w.sites[p.to]
	if s == nil || s.r == nil {
		return
	}
	var out Out
	switch m := p.what.(type) {
	case fetchRequest:
		w.judge(s, p.from, m)
	case fetchResponse:
		w.answered(s, p.from, m, &out)
	case lost:
		if !s.corrupt && s.r.CheckLeader(m.epoch) == nil && s.r.IsCurrentFollower(p.from, m.process, &s.node) && s.r.HandleCorruptLog(p.from, m.process, &s.node, w.now, &out) {
			w.net = append(w.net, packet{p.from, p.to, discardAllowed{m.epoch}})
		}
	case discardAllowed:
		st := &w.history[max(0, s.known-1)]
		counted := slices.Contains(st.isr, p.to) || slices.Contains(st.elr, p.to)
		if s.corrupt && !counted && s.r.FetchesFrom(p.from, m.epoch) {
			s.r.Reset()
			s.jobs = append(s.jobs, task{cut: true})
		}
	case Report:
		s.r.HandleProgress(m, &s.node, w.now, &out)
	case decided:
		s.r.HandleProposalOutcome(&m.Proposal, m.ProposalOutcome, &s.node, w.now, &out)
	}
	w.act(s, &out)
}

// judge serves a fetch request.
func (w *world) judge(s *modelNode, from metadata.NodeID, m fetchRequest) {
	if s.r.CheckLeader(m.epoch) != nil || s.corrupt {
		return
	}
	j, at := s.r.CheckDivergence(m.offset, m.last)
	a := fetchResponse{fetchRequest: m, highWatermark: s.r.HighWatermark(), diverges: j == LogDiverges, at: at}
	if j == LogMatchUnknown {
		return
	}
	if j == LogMatches {
		s.r.HandleFetch(from, m.offset)
		most := record.Offset(3)
		if !w.healing {
			most = record.Offset(rapid.IntRange(0, 3).Draw(w.t, "batches"))
		}
		end := min(s.r.VisibleEnd(), m.offset+most)
		for _, b := range s.log()[min(m.offset, end):end] {
			a.batches = append(a.batches, slices.Clone(b))
		}
	}
	w.net = append(w.net, packet{from, s.node.Self, a})
}

// answered handles a fetch response, if it matches the follower's current position.
func (w *world) answered(s *modelNode, from metadata.NodeID, a fetchResponse, out *Out) {
	if !s.r.FetchesFrom(from, a.epoch) || s.corrupt {
		return
	}
	if p := s.r.Position(w.now); p.Offset != a.offset || p.Last != a.last {
		return
	}
	if a.diverges {
		end, _, err := s.r.Diverged(a.at)
		if err != nil {
			w.t.Fatal(err)
		}
		s.jobs = append(s.jobs, task{cut: true, end: end})
		return
	}
	s.r.MarkMatched(a.highWatermark, out)
	if len(a.batches) > 0 {
		if err := s.r.AppendFetched(a.batches); err != nil {
			w.t.Fatal(err)
		}
		s.jobs = append(s.jobs, task{batches: a.batches})
	}
}

// decide is the controller's handling of a proposal.
func (w *world) decide(from metadata.NodeID, p Proposal) {
	st := w.controller()
	d := ProposalSuperseded
	switch {
	case p.LeaderEpoch != st.epoch || p.Epoch != st.version || from != st.leader:
	case slices.ContainsFunc(p.ISR, func(m Member) bool {
		b := st.broker(m.Node)
		return !b.Active || b.Epoch != m.Epoch
	}):
		d = ProposalRejected
	default:
		w.change(func(st *state) {
			old := st.isr
			st.isr = nil
			for _, m := range p.ISR {
				st.isr = append(st.isr, m.Node)
			}
			if len(st.isr) < w.min {
				for _, n := range old {
					if !slices.Contains(st.isr, n) && !slices.Contains(st.elr, n) {
						st.elr = append(st.elr, n)
					}
				}
			}
			st.grown(w.min)
		})
	}
	w.net = append(w.net, packet{from, 0, decided{p, d}})
	if !w.healing && w.odds(4) { // the response is lost, and the leader times out
		w.net[len(w.net)-1].what = decided{p, ProposalUnanswered}
	}
}

// Lose drops a message. A proposal is reported as unanswered, and may still arrive late.
func (w *world) Lose(t *rapid.T) {
	w.t = t
	if len(w.net) == 0 {
		t.Skip("nothing is on its way")
	}
	i := rapid.IntRange(0, len(w.net)-1).Draw(t, "message")
	p := w.net[i]
	if w.odds(2) {
		w.net = slices.Delete(w.net, i, i+1)
	}
	if q, ok := p.what.(Proposal); ok {
		w.net = append(w.net, packet{p.from, 0, decided{q, ProposalUnanswered}})
	}
}

// Apply lets a process learn of the next change of the metadata.
func (w *world) Apply(t *rapid.T) {
	w.t = t
	w.apply(w.pick("node"))
}

// Crash kills a process and loses its unsynced appends.
func (w *world) Crash(t *rapid.T) {
	w.t = t
	s := w.pick("node")
	if s.r == nil || !w.odds(3) {
		t.Skip("no crash")
	}
	if w.odds(2) {
		s.saved = s.r.HighWatermark()
	}
	for len(s.jobs) > 0 && !w.odds(2) {
		w.runJob(s, false) // before the process could see it
	}
	s.r, s.jobs, s.done = nil, nil, nil
	s.cache, s.unreported = 0, 0
}

// Rot corrupts a follower's log, if another electable replica has its records.
func (w *world) Rot(t *rapid.T) {
	w.t = t
	s := w.pick("node")
	if s.r == nil || !s.r.Following() || s.corrupt || !w.hasOtherIntactReplica(s) || !w.odds(4) {
		t.Skip("not now")
	}
	s.corrupt, w.corrupted = true, true
	s.r.ClearMatched()
}

// hasOtherIntactReplica reports whether the controller may elect a node other than s
// whose log is not corrupt.
func (w *world) hasOtherIntactReplica(s *modelNode) bool {
	st := w.controller()
	for _, n := range everyone {
		if n != s.node.Self && !w.sites[n].corrupt && (slices.Contains(st.isr, n) || slices.Contains(st.elr, n)) {
			return true
		}
	}
	return false
}

// Restart starts a process, which registers as fenced. It may wipe the disk first if
// another electable replica has its records.
func (w *world) Restart(t *rapid.T) {
	w.t = t
	if s := w.pick("node"); s.r == nil {
		w.restart(s, w.hasOtherIntactReplica(s) && w.odds(6))
	}
}

func (w *world) restart(s *modelNode, wiped bool) {
	id := s.node.Self
	if wiped {
		s.disk, s.saved, s.corrupt = nil, 0, false
	}
	w.nextEpoch++
	w.change(func(st *state) {
		*st.broker(id) = Broker{ID: id, Epoch: w.nextEpoch}
		st.without(id, w.min)
		if wiped || s.corrupt { // the registration reports it
			st.elr = slices.DeleteFunc(st.elr, func(n metadata.NodeID) bool { return n == id })
		}
		st.elect()
	})
	w.boot(s)
	for s.known < len(w.history) {
		// A process begins with the metadata that its disk has, which lead to those
		// that its registration is in.
		s.known = len(w.history) - 1
		w.apply(s)
	}
}

// Fence fences a broker that has been silent for longer than its lease.
func (w *world) Fence(t *rapid.T) {
	w.t = t
	s := w.pick("node")
	if !w.controller().broker(s.node.Self).Active || w.now < s.lease || !w.odds(3) {
		t.Skip("it lives")
	}
	w.change(func(st *state) {
		st.broker(s.node.Self).Active = false
		st.without(s.node.Self, w.min)
		st.elect()
	})
}

// Unfence unfences a broker whose process has applied its own registration.
func (w *world) Unfence(t *rapid.T) {
	w.t = t
	w.unfence(w.pick("node"))
}

func (w *world) unfence(s *modelNode) {
	b := w.controller().broker(s.node.Self)
	if s.r == nil || b.Active || s.node.Epoch != b.Epoch {
		return
	}
	w.change(func(st *state) {
		st.broker(s.node.Self).Active = true
		st.elect()
	})
}

// Heartbeat grants a broker a lease, which is valid only once its process has the current
// metadata.
func (w *world) Heartbeat(t *rapid.T) {
	w.t = t
	s := w.pick("node")
	if s.r != nil && w.controller().broker(s.node.Self).Active && s.known == len(w.history) {
		s.lease = w.now.Add(5 * time.Millisecond)
	}
}

// Move bumps the leader epoch, with the same leader or another in-sync replica. A former
// leader learns of it later.
func (w *world) Move(t *rapid.T) {
	w.t = t
	st := w.controller()
	to := w.pick("to").node.Self
	if st.leader == metadata.NoNode || !slices.Contains(st.isr, to) || !st.broker(to).Active || !w.odds(3) {
		t.Skip("it stays")
	}
	w.change(func(st *state) {
		st.leader = to
		st.epoch++
	})
}

// Pass lets time pass.
func (w *world) Pass(t *rapid.T) {
	w.t = t
	w.pass(time.Duration(rapid.IntRange(1, 8).Draw(t, "ms")) * time.Millisecond)
}

func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	for _, id := range everyone {
		if s := w.sites[id]; s.r != nil && s.r.NextWake(&s.node) <= w.now {
			var out Out
			s.r.Wake(&s.node, w.now, &out)
			w.act(s, &out)
			if at := s.r.NextWake(&s.node); at <= w.now {
				w.t.Fatalf("node %d was reviewed at %d, and is to be again at %d", id, w.now, at)
			}
		}
	}
}

// Check asserts the invariants.
func (w *world) Check(t *rapid.T) {
	w.t = t
	st := w.controller()
	for _, n := range slices.Concat(st.isr, st.elr) {
		s := w.sites[n]
		if s.corrupt {
			continue
		}
		for i := range w.acked {
			if int(i) >= len(s.disk) || string(s.disk[i]) != string(w.committed[i]) {
				t.Fatalf("node %d may be elected, and lacks offset %d, which was acknowledged", n, i)
			}
		}
	}
	for _, n := range everyone {
		s := w.sites[n]
		if s.r == nil {
			continue
		}
		if s.r.Leading() {
			if other, ok := w.leaders[s.r.Epoch()]; ok && other != n {
				t.Fatalf("nodes %d and %d lead epoch %d", n, other, s.r.Epoch())
			}
			w.leaders[s.r.Epoch()] = n
		}
		if s.r.IsActiveLeader() && s.r.HighWatermarkCurrent() && !s.corrupt && w.now < s.lease && s.r.HighWatermark() < w.acked {
			t.Fatalf("node %d tells consumers that the log ends at %d, acknowledged was %d", n, s.r.HighWatermark(), w.acked)
		}
	}
}

// Flow runs a subset of the nodes without faults for a while. Other messages stay in
// flight.
func (w *world) Flow(t *rapid.T) {
	w.t = t
	in := rapid.SampledFrom([][]metadata.NodeID{everyone, {1, 2}, {1, 3}, {2, 3}, {1}, {2}, {3}}).Draw(t, "nodes")
	for range rapid.IntRange(1, 4).Draw(t, "rounds") {
		w.flow(in, w.odds(2))
	}
}

// flow lets the given nodes run their jobs and exchange messages, also with the
// controller if controlled is set.
func (w *world) flow(in []metadata.NodeID, controlled bool) {
	for _, id := range in {
		s := w.sites[id]
		for controlled && s.r != nil && s.known < len(w.history) {
			w.apply(s)
		}
		for len(s.jobs) > 0 {
			w.runJob(s, false)
		}
		for len(s.done) > 0 {
			w.seeDone(s)
		}
		w.fetch(s)
	}
	healing := w.healing
	w.healing = true
	for i := 0; i < len(w.net); {
		p := &w.net[i]
		if slices.Contains(in, p.to) && (slices.Contains(in, p.from) || p.from == 0) || p.to == 0 && controlled && slices.Contains(in, p.from) {
			w.deliver(i)
		} else {
			i++
		}
	}
	w.healing = healing
}

// heal stops the faults and runs until the cluster is idle.
func (w *world) heal(t *rapid.T) {
	w.t, w.healing, w.net = t, true, nil
	for _, id := range everyone {
		if s := w.sites[id]; s.r == nil {
			w.restart(s, false)
		}
		for _, p := range everyone { // report lost proposals as unanswered
			s := w.sites[p]
			if s.r != nil && s.r.leaderState != nil && s.r.leaderState.proposalInFlight {
				w.net = append(w.net, packet{p, 0, decided{Proposal{LeaderEpoch: s.r.leaderEpoch, Epoch: s.r.partitionEpoch}, ProposalUnanswered}})
			}
		}
	}
	for range 100 {
		for _, id := range everyone {
			s := w.sites[id]
			if st := w.controller(); s.corrupt && (st.leader == id || slices.Contains(st.elr, id)) { // the operator intervenes
				w.restart(s, false)
			}
			w.unfence(s)
		}
		w.flow(everyone, true)
		w.pass(10 * time.Millisecond)
	}
	w.Check(t)
	st := w.controller()
	if st.leader == metadata.NoNode && w.corrupted {
		return // the last replica that could be elected was damaged
	}
	if len(st.isr) != 3 || st.leader == metadata.NoNode {
		for _, id := range everyone {
			s := w.sites[id]
			t.Logf("node %d: rotten %t, busy %t, %d jobs, registered as %d, knows %d of %d states, log to %d, %+v", id, s.corrupt, s.r.truncating, len(s.jobs), s.node.Epoch, s.known, len(w.history), s.r.logEnd, s.r.followerState)
			if g := s.r.leaderState; g != nil {
				t.Logf("  reign %+v", *g)
			}
		}
		t.Fatalf("in the end node %d leads, %v are in sync, and %v eligible", st.leader, st.isr, st.elr)
	}
	for _, id := range everyone {
		r := w.sites[id].r
		if leader := w.sites[st.leader].r; r.HighWatermark() != leader.LogEnd() || r.OnDisk() != leader.LogEnd() || !r.HighWatermarkCurrent() {
			t.Fatalf("in the end node %d has its high watermark at %d and %d on disk, and leader %d ends at %d", id, r.HighWatermark(), r.OnDisk(), st.leader, leader.LogEnd())
		}
	}
}

func TestReplicasKeepWhatWasAcknowledged(t *testing.T) {
	for range 20 { // failures need many steps to develop
		rapid.Check(t, replicasKeepWhatWasAcknowledged)
	}
}

func replicasKeepWhatWasAcknowledged(t *rapid.T) {
	w := newWorld(t)
	actions := rapid.StateMachineActions(w)
	for _, often := range []string{"Deliver", "Write", "Run", "Fetch", "Produce", "Flow"} { // weighted, or little would happen
		for i := range 4 {
			actions[fmt.Sprint(often, i)] = actions[often]
		}
	}
	for _, id := range everyone {
		for w.sites[id].known < len(w.history) {
			w.apply(w.sites[id])
		}
	}
	t.Repeat(actions)
	w.heal(t)
}
