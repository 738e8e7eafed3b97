package standalone

import (
	"fmt"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/host"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/recording"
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
	Brokers    int // this and the next four count the whole cluster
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
	s.OpenFiles, s.Disk = b.dirs.openFiles(), b.dirs.counts()
	return s
}

// NotReady returns the reason why clients should not be sent to the node now, or "" if it is
// ready. The monitor decides whether a node that has lost the controller stays ready.
func (b *Broker) NotReady() string {
	s := b.Status()
	if s.Ready && !s.Fenced && b.ClusterHealth().Ready {
		return ""
	}
	duplicateAddr := ""
	if b.peers.carrier != nil {
		duplicateAddr = b.peers.carrier.Twin() // another process with this node's id, or ""
	}
	return notReady(s, duplicateAddr)
}

// notReady returns the reason that a status gives for not being ready, or "" if it gives none.
func notReady(s Status, duplicateAddr string) string {
	leaderless := "no active controller is known: a majority of the voters must be connected"
	switch {
	case s.Ready && s.Leader == metadata.NoNode:
		return leaderless
	case s.Ready && s.Fenced:
		return "fenced: the controller is not receiving this broker's heartbeats"
	case s.Ready && !s.Leased && !s.Connected:
		return fmt.Sprintf("lease expired: the active controller, node %d, is not responding", s.Leader)
	case s.Ready:
		return ""
	case s.Phase == "joining" && duplicateAddr != "":
		return "joining: duplicate node id, also used by the process at " + duplicateAddr
	case s.Phase == "joining" && s.Leader == metadata.NoNode:
		return "joining: " + leaderless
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
		if len(p.ISR) < len(p.Replicas)-len(p.Adding) {
			h.UnderReplicated++
		}
		if len(p.ISR) < image.EffectiveMinISR(p) {
			h.UnderMinISR++
		}
	}
	return h
}

// UnsafeToRestart returns the reasons not to stop the node now: it is not serving, there is no controller, or
// stopping it would cost the quorum its majority or take a partition below min.insync.replicas. It omits
// risks that waiting cannot remove, such as that of a partition's only replica. The list is cut short after
// limit reasons, and is empty if the node may be stopped.
func (b *Broker) UnsafeToRestart(limit int) []string {
	status, image, voters := b.node.snapshot()
	return restartRisks(b.node.self, status, image, voters, limit)
}

func restartRisks(self metadata.NodeID, status Status, image metadata.Image, voters []metadata.NodeID, limit int) (reasons []string) {
	if !status.Ready {
		reasons = append(reasons, "this node is "+status.Phase+", not serving")
	} else if status.Leader == metadata.NoNode {
		reasons = append(reasons, "there is no active controller, so this node could neither hand over its partitions nor rejoin")
	}
	isVoter, others := false, 0 // others counts the other voters that are active
	for _, v := range voters {
		if v == self {
			isVoter = true
		} else if r, ok := image.Broker(v); ok && r.Active() {
			others++
		}
	}
	if isVoter && len(voters) > 1 && others < len(voters)/2+1 {
		reasons = append(reasons, fmt.Sprintf("without this node %d of %d voters would be left, which is not a majority", others, len(voters)))
	}
	for p := range image.PartitionsOf(self) {
		if len(reasons) >= limit {
			return reasons
		}
		if r := minISRRisk(self, image, p); r != "" {
			reasons = append(reasons, r)
		}
	}
	return reasons
}

// minISRRisk returns a message if stopping self would take p below min.insync.replicas, and
// otherwise "". The minimum is capped at the number of other replicas, since waiting cannot
// bring more than those into the ISR.
func minISRRisk(self metadata.NodeID, image metadata.Image, p *metadata.Partition) string {
	othersInISR, inISR := 0, false
	for _, n := range p.ISR {
		if n == self {
			inISR = true
		} else {
			othersInISR++
		}
	}
	possible := len(p.Replicas) - len(p.Adding) - 1 // the ISR without self when all replicas are in sync
	if required := min(image.EffectiveMinISR(p), possible); inISR && othersInISR < required {
		t, _ := image.TopicByID(p.Topic)
		return fmt.Sprintf("%s/%d would have %d in-sync replicas, below min.insync.replicas=%d", t.Name, p.Index, othersInISR, required)
	}
	return ""
}

// observedNode wraps a node, and publishes its state to other goroutines after each step.
type observedNode struct {
	*broker.Node
	step       func(broker.Event) // Node.Step, or the recorder's wrapper of it
	self       metadata.NodeID
	ready      chan struct{} // closed once the node serves
	handedOver chan struct{} // closed once the node has handed over its leaderships, or has stopped

	directoryID [16]byte // set before ready is closed

	// mu guards the fields below. The event loop is their only writer, and so may read them
	// without it.
	mu     sync.Mutex
	last   Status
	image  metadata.Image
	voters []metadata.NodeID
}

func newObservedNode(self metadata.NodeID) *observedNode {
	return &observedNode{self: self, ready: make(chan struct{}), handedOver: make(chan struct{})}
}

// create creates the node. Its events are recorded if tape is not nil.
func (o *observedNode) create(cfg broker.Config, env broker.Env, tape *host.Tape) {
	if tape != nil {
		r := recording.New(tape, cfg, env)
		o.Node, o.step = r.Node, r.Step
		return
	}
	o.Node = broker.New(cfg, env)
	o.step = o.Node.Step
}

// Step implements host.Node.
func (o *observedNode) Step(ev broker.Event) {
	o.step(ev)
	phase, ok := o.Node.Ready()
	image := o.Node.Image()
	now := Status{
		Phase: phase, Ready: ok, Stats: o.Node.Stats(), Brokers: image.BrokerCount(), Topics: image.TopicCount(),
		Partitions: image.PartitionCount(), Leaderless: image.LeaderlessCount(), Moving: image.ReassigningCount(),
		Fenced: o.last.Fenced, Leader: o.Node.Leader(), Leased: o.Node.Leased(), Connected: o.Node.Connected(),
		Space: o.Node.Table().Disk(), FeatureLevel: image.FeatureLevel(), OldestTransaction: o.Node.Table().OldestTransaction(),
	}
	q := o.Node.Quorum()
	now.Controller = q != nil && q.Leading()
	// Fenced and the voters are recomputed only when the metadata has advanced.
	changed := image.Offset() != o.image.Offset()
	var voters []metadata.NodeID
	if changed {
		r, known := image.Broker(o.self)
		now.Fenced = known && r.Fenced
		if q != nil {
			for _, m := range q.Members() {
				if m.Voter {
					voters = append(voters, metadata.NodeID(m.Node))
				}
			}
		}
	}
	o.mu.Lock()
	before := o.last.Phase
	if o.last = now; changed {
		o.image, o.voters = image, voters
	}
	o.mu.Unlock()
	if phase != before {
		o.phaseChanged(phase, ok)
	}
}

// phaseChanged closes the channel, if any, that waits for the new phase.
func (o *observedNode) phaseChanged(phase string, ready bool) {
	switch {
	case ready:
		o.directoryID = o.Node.DirectoryID()
		close(o.ready)
	case phase == "stopping" || phase == "closing" || phase == "stopped":
		select {
		case <-o.handedOver:
		default:
			close(o.handedOver)
		}
	}
}

// snapshot returns the node's latest status and image, and the voters of the quorum.
func (o *observedNode) snapshot() (Status, metadata.Image, []metadata.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last, o.image, o.voters
}

// caughtUp reports whether the node has replayed the metadata log. Until then its image may
// have revoked credentials and ACLs.
func (o *observedNode) caughtUp() bool {
	select {
	case <-o.ready:
		return true
	default:
		return false
	}
}
