package explore

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// A cluster has many states, but each broker and the controller have few. This file numbers those, and runs the
// production code only once for each pair of a state and an input.

type (
	nodeID    uint32 // of a state of a broker
	controlID uint32
	messageID uint32 // 0 is no message
	backlogID uint32 // 0 is the empty backlog
)

// An input is an event for a broker or the controller.
type input struct {
	kind inputKind
	arg  uint32
}

type inputKind uint32

const (
	inReceive inputKind = iota // arg is a messageID

	// For a broker.
	inApply     // arg is a viewID
	inSend      // arg is the messageID that replaces node.sent
	inProduce   // arg is the value
	inWrite     // the disk completes a write
	inTimeout   // a leader's timers expire
	inCorrupt   // it finds its log corrupt
	inStart     // a new process starts with the synced log; arg is a viewID
	inKeepLog   // only the first arg records stay on disk
	inFormerLog // the disk has node.formerLog again

	// For the controller.
	inFence     // arg is a broker, or 0 for all
	inUnfence   // arg is a broker
	inPreferred // an election of the preferred leader
	inSwitch    // pawl.commit changes
	inRegister  // arg is a broker, plus the flags below
)

const (
	registerBroker  = 1<<4 - 1
	registerHost    = 1 << 4 // the controller runs on this node
	registerNewDisk = 1 << 5
	registerCorrupt = 1 << 6
	registerUnfence = 1 << 7 // its first heartbeat follows at once
)

// nodeFacts is a state of a broker, with the messages that it can send.
type nodeFacts struct {
	*node
	sentID, fetch, heartbeat messageID
	hasTimer                 bool
	// effects[i] is the result of inputs[i].
	inputs  []input
	effects []nodeEffect
}

// isBusy reports whether the broker has a write or a message under way.
func (n *node) isBusy() bool { return n.replica.InFlight() > 0 || n.sent.kind != noMessage }

// A nodeEffect is the result of an input to a broker.
type nodeEffect struct {
	to          nodeID
	reply       messageID
	ignored     bool
	leasesEnded bool
	commits     bool // it has raised the high watermark as the leader
	acked       []acknowledgement
	violation   *Violation
}

// A controlEffect is the result of an input to the controller.
type controlEffect struct {
	to        controlID
	rejection messageID
	violation *Violation
}

// A backlog is a list of the views that a broker has yet to apply.
type backlog struct {
	first viewID
	rest  backlogID
	len   uint8
}

type memoKey struct {
	state uint32
	input
}

// components holds the states and transitions that the search has met.
type components struct {
	views    views
	nodes    interner[node]
	facts    []*nodeFacts // by nodeID
	controls interner[control]
	messages interner[message]
	backlogs interner[backlog]

	controlEffects map[memoKey]controlEffect
	pushed         map[[2]uint32]backlogID
}

func newComponents() *components {
	c := &components{
		views:          views{ids: map[string]*view{}},
		controlEffects: map[memoKey]controlEffect{}, pushed: map[[2]uint32]backlogID{},
	}
	c.messages.intern(&message{})
	c.backlogs.intern(&backlog{})
	return c
}

func (c *components) messageID(m message) messageID {
	if m.kind == noMessage {
		return 0
	}
	return messageID(c.messages.intern(new(m)))
}

func (c *components) nodeID(p *process) nodeID {
	id := c.nodes.intern(p.node)
	if int(id) == len(c.facts) {
		r := &p.replica
		c.facts = append(c.facts, &nodeFacts{
			node: p.node, sentID: c.messageID(p.sent), fetch: c.messageID(p.fetchRequest()), heartbeat: c.messageID(p.heartbeat()),
			hasTimer: r.Leading() && !p.corrupt && (p.sent.kind != noMessage || r.NextWake(p.shared()) < now+longAgo),
		})
	}
	return nodeID(id)
}

// push returns the backlog b with v at its end.
func (c *components) push(b backlogID, v viewID) backlogID {
	key := [2]uint32{uint32(b), uint32(v)}
	id, ok := c.pushed[key]
	if !ok {
		next := backlog{first: v, len: 1}
		if old := c.backlogs.values[b]; b != 0 {
			next = backlog{old.first, c.push(old.rest, v), old.len + 1}
		}
		id = backlogID(c.backlogs.intern(&next))
		c.pushed[key] = id
	}
	return id
}

func (c *components) nodeEffect(id nodeID, in input) *nodeEffect {
	n := c.facts[id]
	if i := slices.Index(n.inputs, in); i >= 0 {
		return &n.effects[i]
	}
	e := nodeEffect{to: id}
	e.violation = guard(func() {
		p := &process{node: c.nodes.clone(uint32(id)), env: c.views.all[n.view]}
		before := p.replica.HighWatermark()
		if e.ignored = !c.runNode(p, in); e.ignored {
			return
		}
		p.finish(before)
		e.to, e.reply, e.acked, e.leasesEnded = c.nodeID(p), c.messageID(p.reply), p.acked, p.leasesEnded
		e.commits = (n.replica.Leading() || p.replica.Leading()) && p.replica.HighWatermark() > before
	})
	n.inputs, n.effects = append(n.inputs, in), append(n.effects, e)
	return &n.effects[len(n.effects)-1]
}

func (c *components) runNode(p *process, in input) (handled bool) {
	switch in.kind {
	case inReceive:
		return p.receive(c.messages.values[in.arg])
	case inApply:
		p.apply(c.views.all[in.arg])
	case inSend:
		p.sent = *c.messages.values[in.arg]
	case inProduce:
		p.produce(uint8(in.arg))
	case inWrite:
		p.completeWrite()
	case inTimeout:
		p.timeOut(c.nodes.layout)
	case inCorrupt: // as in Repairer.takeOffline
		p.corrupt = true
		p.replica.ClearMatched()
	case inStart:
		p.start(p.syncedLog())
		p.apply(c.views.all[in.arg])
	case inKeepLog:
		p.start(p.log[:in.arg])
	case inFormerLog:
		p.start(slices.Clone(p.formerLog))
	}
	return true
}

func (c *components) controlEffect(id controlID, in input) controlEffect {
	key := memoKey{uint32(id), in}
	e, ok := c.controlEffects[key]
	if !ok {
		e.to = id
		e.violation = guard(func() {
			next := c.controls.clone(uint32(id))
			e.rejection = c.runControl(next, in)
			e.to = controlID(c.controls.intern(next))
		})
		c.controlEffects[key] = e
	}
	return e
}

func (c *components) runControl(state *control, in input) (rejectionID messageID) {
	v := c.views.all[state.view]
	d := newDecision(v.image, metadata.NoNode)
	switch id := metadata.NodeID(in.arg & registerBroker); in.kind {
	case inReceive:
		if m := *c.messages.values[in.arg]; d.receive(&m, v.partition, &state.reports) {
			m.kind = rejection
			rejectionID = c.messageID(m)
		}
	case inFence:
		ids := v.partition.Replicas
		if id != 0 {
			ids = []metadata.NodeID{id}
		}
		d.commit(d.Fence(d.image, ids))
	case inUnfence:
		d.heartbeat(id, nil)
	case inPreferred:
		result, _ := d.ElectPreferredLeaders(d.image)
		d.commit(result)
	case inSwitch:
		change := &metadata.ConfigureTopic{Topic: v.partition.Topic, Name: metadata.CommitConfig, Value: "quorum"}
		if v.quorumCommit {
			change.Value = "isr"
		}
		d.commit(controller.Result{Records: []metadata.Record{change}})
	case inRegister:
		if in.arg&registerHost != 0 {
			d = newDecision(v.image, id)
		}
		var damaged []wire.CorruptLog
		if in.arg&registerCorrupt != 0 {
			damaged = []wire.CorruptLog{{Topic: v.partition.Topic}}
		}
		d.register(id, in.arg&registerNewDisk != 0, damaged)
		if in.arg&registerUnfence != 0 {
			d.heartbeat(id, nil)
		}
	}
	v = c.views.intern(d.image)
	if state.view = v.id; v.partition.Leader != metadata.NoNode {
		state.reports = controller.CandidateReports{} // the brokers withdraw them
	}
	return rejectionID
}
