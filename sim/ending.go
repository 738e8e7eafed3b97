package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/workloads"
)

// healed waits until every operation has ended and everything is read, without
// faults; then stops the nodes in good order and starts them once more.
func (w *World) healed() {
	if w.ended() {
		return
	}
	limit := healLimit
	if w.hopeless() {
		limit = spoiledLimit // what cannot be read will not be, however long one waits
	}
	w.technician.begin()
	if w.forsaken(); w.ended() || w.stuck != "" {
		return
	}
	w.rest(true)
	w.calm()
	done := w.runUntil(limit, func() bool { return w.idle() || w.dead() })
	if done && !w.dead() {
		// Requests that nobody waits for any more are still on their way.
		if !w.runUntil(limit, w.lull) && !w.over() {
			w.stuck = "nodes have requests to answer, though nobody waits"
			return
		}
		w.converged() // or what nobody waits for is committed while the end is read
		w.finish()
		w.rest(false)
		w.tail.Steady()
		w.tail.Forget()
		done = w.runWhile(limit, w.tail.Read, func() bool {
			return w.finished() && w.idle() && w.tail.Done(int(w.cfg.Partitions)) && w.tail.Lasts() || w.dead()
		})
	}
	if w.ended() {
		return
	}
	for _, a := range w.actors {
		a.Retire()
	}
	w.tail.Retire()
	if !done || w.dead() {
		if !w.hopeless() && !w.stranded() && w.stuck == "" {
			w.stuck = w.whatIsStuck()
		}
		for _, a := range w.actors {
			a.GiveUp()
		}
		return
	}
	w.converged()
	w.upgrade.finish()
	w.cleanup.finish()
	w.asked() // while members have partitions
	w.sharedOut()
	w.freed()
	for _, m := range w.machines {
		w.restarted(m)
	}
	w.converged()
}

// finish begins the last phase of every workload.
func (w *World) finish() {
	for _, load := range w.loads {
		load.Finish()
	}
}

func (w *World) finished() bool {
	return !slices.ContainsFunc(w.loads, func(load workloads.Workload) bool { return !load.Finished() })
}

// hopeless says whether something is gone for good, so that not everything is
// owed: what a disk has lost that nobody else has.
func (w *World) hopeless() bool {
	return w.lost || w.cfg.Ruin > 0 && w.check.Rotten || w.check.Gone || len(w.machines) == 1 && w.machines[0].spoiled || w.cfg.Replication == 1 && slices.ContainsFunc(w.machines, func(m *machine) bool { return m.spoiled || m.wiped })
}

// dead says whether a node cannot be started any more.
func (w *World) dead() bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.dead })
}

// stopLimit is how long a stop in good order takes where others can take over.
const stopLimit = 3 * time.Second

// restarted stops a node in good order and starts it again.
func (w *World) restarted(m *machine) {
	if w.ended() || w.stuck != "" || w.dead() {
		return
	}
	m.shutdown()
	limit := stopLimit
	if w.hopeless() || w.stranded() {
		limit = healLimit // there may be nobody to hand over to
	}
	stopped := w.runUntil(limit, func() bool { return !m.stopping || m.node == nil })
	if w.ended() {
		return
	}
	if !stopped {
		w.stuck = m.who + " did not stop when asked"
		return
	}
	w.handedOver(m)
	w.tidied(m)
	swept, next := w.reached[leftover], m.life+1
	if !w.runUntil(healLimit, func() bool { return m.dead || m.node != nil && m.ready() }) && !w.ended() && !m.dead {
		w.stuck = m.who + " did not start again after it had stopped"
	}
	if w.reached[leftover] > swept && m.life == next { // a start that fails is a crash to the one after it
		w.check.Violate("a clean stop leaves no files that nothing needs", "%s has removed some at its start", m.who)
	}
	if m.node != nil {
		w.check.Table(m.id, m.node.Table())
	}
}

// handedOver looks whether a node that stopped in good order has left its partitions to others.
func (w *World) handedOver(m *machine) {
	image := w.check.Newest()
	for p := range image.PartitionsOf(m.nodeID()) {
		if p.Leader != m.nodeID() {
			continue
		}
		for _, other := range p.ISR {
			if b, ok := image.Broker(other); ok && other != m.nodeID() && b.Active() {
				w.check.Violate("who stops hands over", "%s leads %v, which %s has too", m.who, p, who(other))
			}
		}
	}
}

// converged waits until all nodes agree on everything.
func (w *World) converged() {
	if w.hopeless() || w.ended() || w.stuck != "" {
		return
	}
	apart := ""
	if !w.runUntil(healLimit, func() bool {
		if !w.joined() {
			apart = "a node is not ready, or fenced"
			return false
		}
		if apart = w.check.Apart(); apart == "" {
			apart = w.membership()
		}
		return apart == ""
	}) && !w.ended() && !w.stranded() {
		w.stuck = "the nodes do not come to agree: " + apart
	}
}

// longLog is more than one step adds to the metadata log.
const longLog = 50

// membership says what nodes do not agree on of who belongs to the quorum, or who does not.
func (w *World) membership() string {
	first := w.machines[0].node.Quorum().Members()
	voters := int64(0)
	for _, m := range first {
		if m.Voter {
			voters++
		}
	}
	if w.cfg.Operators == 0 && w.cfg.Hasty == 0 && voters != w.cfg.Voters {
		return fmt.Sprintf("members of the quorum are %v, and %d are to vote", first, w.cfg.Voters)
	}
	for _, m := range w.machines {
		q := m.node.Quorum()
		if !m.node.Leased() {
			return m.who + " may not answer consumers"
		}
		if long := int64(q.Applied() - q.Compacted()); long > 3*w.cfg.SnapshotEntries+longLog {
			return fmt.Sprintf("%s keeps %d entries of the metadata log", m.who, long)
		}
		if list := q.Members(); !slices.Equal(list, first) {
			return fmt.Sprintf("members of the quorum are %v for node 1, and %v for %s", first, list, m.who)
		}
		is := func(x quorum.Member) bool { return metadata.NodeID(x.Node) == m.nodeID() }
		if i := slices.IndexFunc(first, is); i < 0 || first[i].Incarnation != q.Incarnation() || slices.ContainsFunc(first[i+1:], is) {
			return fmt.Sprintf("members of the quorum are %v, and %s is incarnation %d", first, m.who, q.Incarnation())
		}
	}
	return ""
}

// describe puts the state of everything into the trace.
func (w *World) describe() {
	t := &w.k.Trace
	if !t.Wanted() {
		return
	}
	m := w.check.Newest()
	for b := range m.Brokers() {
		t.Text("image", b)
	}
	for top := range m.Topics() {
		for p := range m.Partitions(top.ID) {
			t.Say("image", fmt.Sprintf("%s: %v", top.Name, p))
		}
	}
	for _, m := range w.machines {
		if m.node == nil {
			t.Say(m.who, "is not running")
			continue
		}
		missing, _ := m.node.Ready()
		t.Say(m.who, fmt.Sprintf("is %s; metadata offset %d", missing, m.node.Image().Offset()))
		for _, s := range m.node.Table().Status() {
			t.Say(m.who, fmt.Sprintf("%s-%d leads=%t settled=%t in_sync=%t leader=%d epoch=%d start=%d hw=%d disk=%d end=%d damage=%v lags=%v",
				s.Topic, s.Log.Partition, s.Leads, s.Settled, s.InSync, s.Leader, s.LeaderEpoch, s.LogStart, s.HighWatermark, s.OnDisk, s.LogEnd, s.Damage, s.Lags))
		}
	}
}

func (w *World) whatIsStuck() string {
	state := "every node serves"
	for _, m := range w.machines {
		switch {
		case m.node == nil:
			state = m.who + " is not running"
		case !m.ready():
			missing, _ := m.node.Ready()
			state = m.who + " is " + missing
		}
	}
	for i, a := range w.actors {
		if op, busy := a.Busy(); busy {
			return fmt.Sprintf("%s; client %d waits for %s", state, i, op)
		}
	}
	for _, o := range w.others {
		if !o.Idle() {
			return fmt.Sprintf("%s; a %T is not done", state, o)
		}
	}
	return state + "; not everything could be read"
}

// controller is the machine whose node leads the cluster, as far as one says so,
// or nil.
func (w *World) controller() *machine {
	var best *machine
	var term quorum.Term
	for _, m := range w.machines {
		if m.node == nil {
			continue
		}
		if q := m.node.Quorum(); q != nil && q.Leading() && q.Leader().Term > term {
			best, term = m, q.Leader().Term
		}
	}
	return best
}
