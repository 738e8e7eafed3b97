package standalone

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Status is the state of a node after its last event.
type Status struct {
	Phase      string // the stage of its life cycle; "serving" once it is ready
	Ready      bool
	Fenced     bool            // the controller has fenced this broker
	Controller bool            // this node is the active controller
	Leader     metadata.NodeID // the active controller that this node knows of, or metadata.NoNode
	Leased     bool            // the node holds a valid lease, so it cannot have been fenced
	Stats      partition.Stats
	Brokers    int // Brokers to Moving count the whole cluster
	Topics     int
	Partitions int
	Leaderless int        // partitions without a leader
	Moving     int        // partitions that are being reassigned
	Disk       vfs.Counts // syncs and bytes written
	OpenFiles  int        // descriptors held for the data directory

	Space             partition.DiskStatus // total and free disk space
	Connected         bool                 // the controller responds, even if too slowly to grant a lease
	FeatureLevel      metadata.FeatureLevel
	OldestTransaction time.Duration // age of the oldest open transaction in a local replica

	disputed error // see broker.Node.Disputed
}

// Health counts a node's replicas by their replication state.
type Health struct {
	Replicas        int // on this node
	Leads           int // partitions that this node leads
	UnderReplicated int // led partitions with a replica outside the ISR, not counting replicas being added
	UnderMinISR     int // led partitions whose ISR is smaller than min.insync.replicas
}

// Status returns the node's status without waiting for the event loop.
func (b *Broker) Status() Status {
	s, _, _ := b.node.snapshot()
	s.OpenFiles = b.dirs.openFileCount()
	s.Disk = b.dirs.ioCounts()
	return s
}

// NotReady returns the reason why clients should not be sent to the node now, or "" if it is ready. A serving,
// unfenced node is ready if the health monitor says so, which it may do even without a controller. Otherwise the
// status decides.
func (b *Broker) NotReady() string {
	s := b.Status()
	if s.disputed != nil {
		return s.disputed.Error()
	}
	if s.Ready && !s.Fenced && b.ClusterHealth().Ready {
		return ""
	}
	duplicateAddr := ""
	if b.peers.client != nil {
		duplicateAddr = b.peers.client.DuplicateAddress() // another process with this node's id, or ""
	}
	// A joining node may accept no client, so this can be the only way to get its diagnosis.
	if s.Phase == "joining" && s.Leader == metadata.NoNode && duplicateAddr == "" {
		for _, p := range b.ClusterHealth().Problems {
			if p.Kind == health.NoController {
				return fmt.Sprintf("joining: no active controller is known: %s: %s", p.Cause, p.NextStep)
			}
		}
	}
	return notReadyReason(s, duplicateAddr)
}

// notReadyReason returns the reason that a status gives for not being ready, or "" if it gives none.
func notReadyReason(s Status, duplicateAddr string) string {
	noController := "no active controller is known: a majority of the voters must be connected"
	switch {
	case s.Ready && s.Leader == metadata.NoNode:
		return noController
	case s.Ready && s.Fenced:
		return "fenced: the controller is not receiving this broker's heartbeats"
	case s.Ready && !s.Leased && !s.Connected:
		return fmt.Sprintf("lease expired: the active controller, node %d, is not responding", s.Leader)
	case s.Ready:
		return ""
	case s.Phase == "joining" && duplicateAddr != "":
		return "joining: duplicate node id, also used by the process at " + duplicateAddr
	case s.Phase == "joining" && s.Leader == metadata.NoNode:
		return "joining: " + noController
	case s.Phase == "joining":
		return fmt.Sprintf("joining: the active controller, node %d, has not registered this node yet", s.Leader)
	case s.Phase == "":
		return "starting"
	}
	return s.Phase
}

// Health returns the replica counts of the node. It visits every local replica.
func (b *Broker) Health() Health {
	_, image, _ := b.node.snapshot()
	var h Health
	for p := range image.PartitionsOf(b.node.self) {
		h.Replicas++
		if p.Leader != b.node.self {
			continue
		}
		h.Leads++
		if p.UnderReplicated() {
			h.UnderReplicated++
		}
		if len(p.ISR) < image.EffectiveMinISR(p) {
			h.UnderMinISR++
		}
	}
	return h
}

// RestartEffects returns the reasons not to stop the node now: it is not serving, there is no controller, or stopping it
// would cost the quorum its majority or take a partition below min.insync.replicas. Outages that waiting cannot prevent,
// such as that of a partition's only replica, are in unavoidable instead.
func (b *Broker) RestartEffects() (reasons, unavoidable []string) {
	reasons, unavoidable = b.StopEffects()
	if err := b.startCheck.run(b.Security().Certificates()); err != nil {
		reasons = slices.Insert(reasons, 0, fmt.Sprintf("this node could not start again with its running settings: %v; "+
			"correct that, or ask /safe-to-restart?new-settings if the restart changes them", err))
	}
	return reasons, unavoidable
}

// StopEffects is RestartEffects without the check that the node could start again.
func (b *Broker) StopEffects() (reasons, unavoidable []string) {
	status, image, voters := b.node.snapshot()
	reasons, unavoidable = restartEffects(b.node.self, status, image, voters, b.trailingNodes())
	return append(reasons, disconnectedSuccessors(b.node.self, image, voters, b.ClusterHealth().Nodes)...), unavoidable
}

// disconnectedSuccessors names the nodes that would take over a partition or the quorum from self, but cannot reach each
// other. It names none if self is cut off too, since its restart may be the remedy.
func disconnectedSuccessors(self metadata.NodeID, image metadata.Image, voters []metadata.NodeID, nodes []health.Node) (reasons []string) {
	for _, n := range nodes {
		for _, other := range n.CannotReach {
			a, b := metadata.NodeID(n.ID), metadata.NodeID(other)
			if a == self || b == self {
				return nil
			}
			hasAll := func(set []metadata.NodeID) bool {
				return slices.Contains(set, self) && slices.Contains(set, a) && slices.Contains(set, b)
			}
			needed := len(voters) == 3 && hasAll(voters)
			for p := range image.PartitionsOf(self) {
				needed = needed || hasAll(p.ISR)
			}
			if needed {
				reasons = append(reasons, fmt.Sprintf("node %d cannot reach node %d, so they could not take over from this node, and must be repaired first; see pawl cluster health", a, b))
			}
		}
	}
	return reasons
}

func restartEffects(self metadata.NodeID, status Status, image metadata.Image, voters, trailing []metadata.NodeID) (reasons, unavoidable []string) {
	if !status.Ready {
		reasons = append(reasons, "this node is "+status.Phase+", not serving")
	} else if status.Leader == metadata.NoNode || !status.Leased && !status.Connected {
		reasons = append(reasons, "there is no active controller, so this node could neither hand over its partitions nor rejoin")
	}
	var effects []impact.Effect
	if slices.Contains(voters, self) {
		others := slices.DeleteFunc(slices.Clone(voters), func(v metadata.NodeID) bool {
			r, ok := image.Broker(v)
			return v == self || !ok || !r.Active()
		})
		effects = impact.StopVoter(len(voters), len(others))
		if len(voters) == 2 { // waiting does not help, but such a quorum is a step on the way to three voters
			reasons, effects = append(reasons, impact.Sentences(effects)...), nil
		}
	}
	for p := range image.PartitionsOf(self) {
		t, _ := image.TopicByID(p.Topic)
		if t.InTrash() { // no client can use it
			continue
		}
		state := impact.Partition{Topic: t.Name, Index: p.Index, Replicas: len(p.Replicas) - len(p.Adding), InSync: len(p.ISR), MinISR: image.MinISR(p)}
		if p.Leader == metadata.NoNode && p.Quorum.Active() && slices.Contains(p.ELR, self) && !slices.Contains(p.Restarted, self) ||
			slices.Contains(p.ISR, self) && awaitsDeclaration(p) {
			effects = append(effects, impact.StopUndeclared(state))
		}
		if slices.Contains(p.ISR, self) {
			effects = append(effects, impact.StopReplica(state)...)
			othersTrailing := slices.DeleteFunc(trailingFollowers(p, trailing), func(n metadata.NodeID) bool { return n == self })
			effects = append(effects, impact.StopAheadOfTrailing(state, len(othersTrailing))...)
			othersLackStore := !slices.ContainsFunc(p.ISR, func(n metadata.NodeID) bool { return n != self && !image.LacksStore(p, n) })
			if len(p.ISR) > 1 && othersLackStore && !image.LacksStore(p, self) {
				effects = append(effects, impact.StopStoreReader(t.Name, p.Index))
			}
		}
	}
	for _, e := range effects {
		if e.Temporary {
			reasons = append(reasons, e.String())
		} else {
			unavoidable = append(unavoidable, e.String())
		}
	}
	return reasons, unavoidable
}

// observedNode wraps a node, and publishes its state to other goroutines after each batch of steps.
type observedNode struct {
	*broker.Node
	step            func(broker.Event) // Node.Step, or the recorder's wrapper of it
	self            metadata.NodeID
	ready           chan struct{} // closed once the node serves
	leadershipMoved chan struct{} // closed once the node has handed over its leaderships, or has stopped

	directoryID [16]byte        // set before ready is closed
	voterBuffer []quorum.NodeID // reused by currentVoters

	// mu guards the fields below. The event loop is their only writer, and so may read them
	// without it.
	mu     sync.Mutex
	status Status
	image  metadata.Image
	voters []metadata.NodeID
}

func newObservedNode(self metadata.NodeID) *observedNode {
	return &observedNode{self: self, ready: make(chan struct{}), leadershipMoved: make(chan struct{})}
}

// create creates the node. Its events are recorded to out, unless that is nil.
func (o *observedNode) create(cfg broker.Config, env broker.Env, out *host.RecordingWriter) {
	if out != nil {
		r := recording.New(out, cfg, env)
		o.Node = r.Node
		o.step = r.Step
		return
	}
	o.Node = broker.New(cfg, env)
	o.step = o.Node.Step
}

// Step implements host.Node.
func (o *observedNode) Step(ev broker.Event) {
	o.step(ev)
	// Publish a new phase at once. By the end of the batch of steps the node may have left it again, and the goroutines
	// that wait for it would never wake.
	if phase, _ := o.Node.Ready(); phase != o.status.Phase {
		o.Publish()
	}
}

// Publish implements host.Publisher.
func (o *observedNode) Publish() {
	phase, ready := o.Node.Ready()
	image := o.Node.Image()
	status := Status{
		Phase:             phase,
		Ready:             ready,
		Stats:             o.Node.Stats(),
		Brokers:           image.BrokerCount(),
		Topics:            image.TopicCount(),
		Partitions:        image.PartitionCount(),
		Leaderless:        image.LeaderlessCount(),
		Moving:            image.ReassigningCount(),
		Fenced:            o.status.Fenced,
		Leader:            o.Node.Leader(),
		Leased:            o.Node.Leased(),
		Connected:         o.Node.Connected(),
		Space:             o.Node.Table().Disk(),
		FeatureLevel:      image.FeatureLevel(),
		OldestTransaction: o.Node.Table().OldestTransaction(),
		disputed:          o.Node.Disputed(),
	}
	q := o.Node.Quorum()
	status.Controller = q != nil && q.Leading()

	// Fenced is recomputed only when the metadata has advanced.
	metadataAdvanced := image.Offset() != o.image.Offset()
	if metadataAdvanced {
		registration, registered := image.Broker(o.self)
		status.Fenced = registered && registration.Fenced
	}
	voters := o.currentVoters(q)

	o.mu.Lock()
	previousPhase := o.status.Phase
	o.status, o.voters = status, voters
	if metadataAdvanced {
		o.image = image
	}
	o.mu.Unlock()
	if phase != previousPhase {
		o.phaseChanged(phase, ready)
	}
}

// currentVoters returns o.voters, or a new list if the voters have changed, which does not advance the metadata.
func (o *observedNode) currentVoters(q *quorum.Quorum) (voters []metadata.NodeID) {
	if q == nil {
		return o.voters
	}
	o.voterBuffer = q.AppendVoters(o.voterBuffer[:0])
	if slices.EqualFunc(o.voterBuffer, o.voters, func(a quorum.NodeID, b metadata.NodeID) bool { return metadata.NodeID(a) == b }) {
		return o.voters
	}
	for _, node := range o.voterBuffer {
		voters = append(voters, metadata.NodeID(node))
	}
	return voters
}

// phaseChanged closes the channel, if any, that waits for the new phase.
func (o *observedNode) phaseChanged(phase string, ready bool) {
	switch {
	case ready:
		o.directoryID = o.Node.DirectoryID()
		close(o.ready)
	case phase == "stopping" || phase == "closing" || phase == "stopped":
		select {
		case <-o.leadershipMoved:
		default:
			close(o.leadershipMoved)
		}
	}
}

// snapshot returns the node's latest status and image, and the voters of the quorum.
func (o *observedNode) snapshot() (Status, metadata.Image, []metadata.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.status, o.image, o.voters
}

// caughtUp reports whether the node has replayed the metadata log. Until then its image may still contain credentials
// and ACLs that have been revoked.
func (o *observedNode) caughtUp() bool {
	select {
	case <-o.ready:
		return true
	default:
		return false
	}
}
