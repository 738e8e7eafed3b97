package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/statetable"
)

// state is a state of the cluster. Its arrays are indexed by broker id minus 1. Add a new field to cluster.hash too.
type state struct {
	nodes    [maxReplicas]nodeID
	backlogs [maxReplicas]backlogID
	control  controlID
	late     messageID // the copy of a message that can still arrive
	// leaseAfter is how many views of its backlog a broker must apply before it can have a valid lease.
	leaseAfter [maxReplicas]uint8

	// committed holds the records that a leader's high watermark has passed, and then zeros.
	committed [maxRecords]entry

	records, elections, faults uint8 // so far
	mayHaveCrashed             uint8 // a bit for each fenced broker that may yet turn out to have crashed
	damaged                    uint8 // the broker whose disk was damaged, or 0
	restored                   bool  // that damage is one that the broker cannot detect
}

// cluster is the system of the replicas of one partition and the controller.
type cluster struct {
	*components
	Options
	start state
	// The faults that may occur.
	fences, powerFailures, preferredElections, slowFollowers, restarts, timeouts, lateCopies, restores, wipes, corruptions, switches bool

	from  *state // the state whose successors are being listed
	steps []step[state]
	next  step[state] // the step that is being built
}

func newCluster(o Options) (*cluster, error) {
	image, err := bootstrap(o.Replicas, o.Topic)
	if err != nil {
		return nil, err
	}
	c := &cluster{components: newComponents(), Options: o}
	v := c.views.intern(image)
	has := func(kind string) bool { return slices.Contains(o.FaultKinds, kind) }
	c.fences, c.restarts, c.timeouts, c.lateCopies = has(faultFence), has(faultRestart), has(faultTimeout), has(faultLate)
	c.powerFailures, c.preferredElections, c.slowFollowers = has(faultPower), has(faultPreferred), has(faultSlow)
	// The default search is of the ISR protocol alone, unless the topic mentions the setting.
	c.switches = has(faultSwitch) && slices.ContainsFunc(o.Topic, func(s string) bool { return strings.HasPrefix(s, metadata.CommitConfig+"=") })
	if v.minISR > 1 { // otherwise one disk may hold the only copy
		c.restores, c.wipes, c.corruptions = has(faultRestore), has(faultWipe), has(faultCorrupt)
	}

	s := &c.next.to
	s.control = controlID(c.controls.intern(&control{view: v.id}))
	for i := range o.Replicas {
		p := &process{node: &node{id: metadata.NodeID(i + 1)}}
		p.start(nil)
		p.apply(v)
		s.nodes[i] = c.nodeID(p)
	}
	// The search begins when each follower has fetched and reported once.
	for i := 1; i < o.Replicas; i++ {
		reply := c.input(0, inReceive, uint32(c.facts[s.nodes[i]].fetch)).reply
		c.input(i, inReceive, uint32(reply))
		c.deliver(c.facts[s.nodes[i]].sentID)
		c.input(i, inSend, 0)
	}
	if leader := c.facts[s.nodes[0]]; leader.sentID != 0 { // and the leader's first declaration is in force
		c.input(0, inSend, 0)
		c.deliver(leader.sentID)
		for i := range o.Replicas {
			c.applyNext(i)
			c.input(i, inSend, 0)
		}
	}
	c.start = *s
	return c, nil
}

func (c *cluster) initial() state { return c.start }

func (c *cluster) hash(s *state) uint64 {
	h := mix(0, uint64(s.control)<<32|uint64(s.late))
	var leases, committed uint64
	for i := range c.Replicas {
		h = mix(h, uint64(s.nodes[i])<<32|uint64(s.backlogs[i]))
		leases = leases<<8 | uint64(s.leaseAfter[i])
	}
	for _, e := range s.committed {
		committed = committed<<16 | uint64(e.epoch)<<8 | uint64(e.value)
	}
	counts := uint64(s.records)<<20 | uint64(s.elections)<<16 | uint64(s.faults)<<12 | uint64(s.damaged)<<8
	if counts |= uint64(s.mayHaveCrashed) << 1; s.restored {
		counts++
	}
	return mix(mix(h, committed), leases<<24|counts)
}

// metadata returns the controller's view.
func (c *cluster) metadata(s *state) *view { return c.views.all[c.controls.values[s.control].view] }

// begin starts a step from c.from, and returns its state. The label names broker i unless that is -1.
func (c *cluster) begin(format string, i int, m messageID) *state {
	c.next.to, c.next.violation, c.next.label = *c.from, nil, label{format: format, broker: i + 1}
	if m != 0 {
		c.next.label.message = c.messages.values[m]
	}
	return &c.next.to
}

// beginFault is begin for a fault. It reports false if the bound allows no more.
func (c *cluster) beginFault(format string, i int, m messageID) bool {
	if int(c.from.faults) >= c.Faults {
		return false
	}
	c.begin(format, i, m).faults++
	c.next.label.isFault = true
	return true
}

// end checks the step and adds it, unless it changes nothing or exceeds a bound.
func (c *cluster) end() {
	s := &c.next.to
	if int(s.elections) > c.Elections || int(s.faults) > c.Faults {
		return
	}
	for i := 0; i < c.Replicas; i++ {
		if s.backlogs[i] != 0 && !c.mayLag(i) {
			c.applyNext(i)
			i = -1 // that may end the lag of others
		}
	}
	if c.next.violation == nil {
		if *s == *c.from {
			return
		}
		c.check()
	}
	c.steps = append(c.steps, c.next)
}

func (c *cluster) fail(v *Violation) {
	if v != nil && c.next.violation == nil {
		c.next.violation = v
	}
}

// input passes an input to broker i.
func (c *cluster) input(i int, kind inputKind, arg uint32) *nodeEffect {
	s := &c.next.to
	e := c.nodeEffect(s.nodes[i], input{kind, arg})
	c.fail(e.violation)
	if s.nodes[i] = e.to; e.commits || len(e.acked) > 0 {
		c.recordCommits(c.facts[e.to].node, e)
	}
	return e
}

// decide passes an input to the controller, and reports whether the metadata has changed.
func (c *cluster) decide(kind inputKind, arg uint32) bool {
	s := &c.next.to
	old := c.metadata(s)
	e := c.controlEffect(s.control, input{kind, arg})
	c.fail(e.violation)
	s.control = e.to
	v := c.metadata(s)
	if v == old {
		return e.violation != nil
	}
	if p := v.partition; p.Leader != metadata.NoNode && (p.Leader != old.partition.Leader || p.LeaderEpoch != old.partition.LeaderEpoch) {
		s.elections++
	}
	for i := range c.Replicas {
		s.backlogs[i] = c.push(s.backlogs[i], v.id)
	}
	return true
}

// deliver passes a message to its recipient. It reports false if a broker ignores it, which equals a loss.
func (c *cluster) deliver(id messageID) bool {
	if m := c.messages.values[id]; m.to != 0 {
		return !c.input(int(m.to-1), inReceive, uint32(id)).ignored
	}
	c.decide(inReceive, uint32(id))
	return true
}

func (c *cluster) applyNext(i int) {
	s := &c.next.to
	b := c.backlogs.values[s.backlogs[i]]
	s.backlogs[i], s.leaseAfter[i] = b.rest, max(s.leaseAfter[i], 1)-1
	c.input(i, inApply, uint32(b.first))
}

// mayLag reports whether it can matter that broker i has not applied the first view of its backlog.
func (c *cluster) mayLag(i int) bool {
	s := &c.next.to
	n, next := c.facts[s.nodes[i]], c.views.all[c.backlogs.values[s.backlogs[i]].first]
	r := &n.replica
	switch {
	case r.Leading():
		return !next.onlyUnfences(c.views.all[n.view])
	case !r.Following() || next.partition.LeaderEpoch == r.Epoch() && next.partition.Leader == r.Leader():
		return false
	}
	leader := &c.facts[s.nodes[r.Leader()-1]].replica
	return leader.Leading() && leader.Epoch() == r.Epoch()
}

// endLease records that broker i has no lease from before the latest metadata.
func (c *cluster) endLease(i int) {
	s := &c.next.to
	s.leaseAfter[i] = c.backlogs.values[s.backlogs[i]].len
}

func (c *cluster) table() statetable.Table {
	t := statetable.Table{
		Title: "replication", Columns: []string{"controller"},
		Legend: "a1 is record a, written in leader epoch 1. Records in parentheses are not synced. hw is the high watermark.",
	}
	for i := range c.Replicas {
		t.Columns = append(t.Columns, fmt.Sprint("broker ", i+1))
	}
	t.Columns = append(t.Columns, "committed")
	return t
}

func (c *cluster) cells(s *state) []string {
	cells := []string{c.metadata(s).String()}
	for _, id := range s.nodes[:c.Replicas] {
		cells = append(cells, c.facts[id].String())
	}
	return append(cells, formatLog(s.committedLog()))
}
