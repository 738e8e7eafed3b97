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

// Status is a node as of its last event.
type Status struct {
	Phase      string // what it is doing: "serving" once it is ready
	Ready      bool
	Fenced     bool            // the controller has given its place to others
	Controller bool            // it is the active controller
	Leader     metadata.NodeID // the active controller as far as it knows, or metadata.NoNode
	Leased     bool            // nobody can have taken its place
	Stats      partition.Stats
	Brokers    int // of the cluster, as the next four
	Topics     int
	Partitions int
	Leaderless int // partitions
	Moving     int // partitions
	Disk       vfs.Counts
	OpenFiles  int // descriptors held for the data directory

	Space             partition.DiskStatus
	Connected         bool // the controller responds, if too slowly for a lease
	FeatureLevel      metadata.FeatureLevel
	OldestTransaction time.Duration // age of the oldest open transaction in a local replica
}

// Health is how the partitions of a node are.
type Health struct {
	Replicas        int // on this node
	Leads           int // of them
	UnderReplicated int // of those that it leads
	UnderMinISR     int // likewise
}

// Status is what the node is doing, for operators.
func (b *Broker) Status() Status {
	s, _, _ := b.node.look()
	s.OpenFiles = b.files.OpenFiles()
	if c, ok := b.dir.FS.(vfs.Counted); ok {
		s.Disk = c.Counts()
	}
	return s
}

// NotReady says why clients should not be sent to the node at the moment, or is
// empty. The monitor decides whether a node that has lost the controller stays ready.
func (b *Broker) NotReady() string {
	s := b.Status()
	if s.Ready && !s.Fenced && b.ClusterHealth().Ready {
		return ""
	}
	twin := ""
	if b.peers.carrier != nil {
		twin = b.peers.carrier.Twin()
	}
	return notReady(s, twin)
}

func notReady(s Status, twin string) string {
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
	case s.Phase == "joining" && twin != "":
		return "joining: duplicate node id, also used by the process at " + twin
	case s.Phase == "joining" && s.Leader == metadata.NoNode:
		return "joining: " + leaderless
	case s.Phase == "joining":
		return fmt.Sprintf("joining: the active controller, node %d, has not registered this node yet", s.Leader)
	case s.Phase == "":
		return "starting"
	}
	return s.Phase
}

// Health looks at every partition of the node.
func (b *Broker) Health() Health {
	_, image, _ := b.node.look()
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

// UnsafeToRestart says why the node should not be stopped at the moment: what
// would be out of reach without it and would not be if one waited. At most limit
// lines are returned, and none if it may be stopped.
func (b *Broker) UnsafeToRestart(limit int) []string {
	status, image, voters := b.node.look()
	return unsafe(b.node.self, status, image, voters, limit)
}

func unsafe(self metadata.NodeID, status Status, image metadata.Image, voters []metadata.NodeID, limit int) (reasons []string) {
	if !status.Ready {
		reasons = append(reasons, "this node is "+status.Phase+", not serving")
	} else if status.Leader == metadata.NoNode {
		reasons = append(reasons, "there is no active controller, so this node could neither hand over its partitions nor rejoin")
	}
	votes, others := false, 0
	for _, v := range voters {
		if v == self {
			votes = true
		} else if r, ok := image.Broker(v); ok && r.Active() {
			others++
		}
	}
	if votes && len(voters) > 1 && others < len(voters)/2+1 {
		reasons = append(reasons, fmt.Sprintf("without this node %d of %d voters would be left, which is not a majority", others, len(voters)))
	}
	for p := range image.PartitionsOf(self) {
		if len(reasons) >= limit {
			return reasons
		}
		if r := needed(self, image, p); r != "" {
			reasons = append(reasons, r)
		}
	}
	return reasons
}

// needed is why a partition cannot do without a node that others could stand in
// for, or empty.
func needed(self metadata.NodeID, image metadata.Image, p *metadata.Partition) string {
	left, counts := 0, false
	for _, n := range p.ISR {
		if n == self {
			counts = true
		} else {
			left++
		}
	}
	possible := len(p.Replicas) - len(p.Adding) - 1 // at the best of times
	if least := min(image.EffectiveMinISR(p), possible); counts && left < least {
		t, _ := image.TopicByID(p.Topic)
		return fmt.Sprintf("%s/%d would have %d in-sync replicas, below min.insync.replicas=%d", t.Name, p.Index, left, least)
	}
	return ""
}

// watched is a node that tells other goroutines how it is.
type watched struct {
	*broker.Node
	step  func(broker.Event) // the node's
	self  metadata.NodeID
	ready chan struct{} // closed once it serves
	left  chan struct{} // closed once it serves no more, and others lead in its place

	directoryID [16]byte // set before ready is closed

	mu     sync.Mutex
	last   Status
	image  metadata.Image
	voters []metadata.NodeID
}

func newWatched(self metadata.NodeID) *watched {
	return &watched{self: self, ready: make(chan struct{}), left: make(chan struct{})}
}

// make makes the node, which is recorded if there is a tape.
func (w *watched) make(cfg broker.Config, env broker.Env, tape *host.Tape) {
	if tape != nil {
		r := recording.New(tape, cfg, env)
		w.Node, w.step = r.Node, r.Step
		return
	}
	w.Node = broker.New(cfg, env)
	w.step = w.Node.Step
}

// Step implements host.Node.
func (w *watched) Step(ev broker.Event) {
	w.step(ev)
	phase, ok := w.Node.Ready()
	image := w.Node.Image()
	now := Status{
		Phase: phase, Ready: ok, Stats: w.Node.Stats(), Brokers: image.BrokerCount(), Topics: image.TopicCount(),
		Partitions: image.PartitionCount(), Leaderless: image.LeaderlessCount(), Moving: image.ReassigningCount(),
		Fenced: w.last.Fenced, Leader: w.Node.Leader(), Leased: w.Node.Leased(), Connected: w.Node.Connected(),
		Space: w.Node.Table().Disk(), FeatureLevel: image.FeatureLevel(), OldestTransaction: w.Node.Table().OldestTransaction(),
	}
	q := w.Node.Quorum()
	now.Controller = q != nil && q.Leading()
	changed := image.Offset() != w.image.Offset() // the loop's own to read
	var voters []metadata.NodeID
	if changed {
		r, known := image.Broker(w.self)
		now.Fenced = known && r.Fenced
		if q != nil {
			for _, m := range q.Members() {
				if m.Voter {
					voters = append(voters, metadata.NodeID(m.Node))
				}
			}
		}
	}
	w.mu.Lock()
	before := w.last.Phase
	if w.last = now; changed {
		w.image, w.voters = image, voters
	}
	w.mu.Unlock()
	if phase != before {
		w.entered(phase, ok)
	}
}

// entered tells those who wait for a phase that it has come.
func (w *watched) entered(phase string, ready bool) {
	switch {
	case ready:
		w.directoryID = w.Node.DirectoryID()
		close(w.ready)
	case phase == "stopping" || phase == "closing" || phase == "stopped":
		select {
		case <-w.left:
		default:
			close(w.left)
		}
	}
}

// look returns the node's status, its image and who votes on it.
func (w *watched) look() (Status, metadata.Image, []metadata.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last, w.image, w.voters
}

// caughtUp reports whether the node has replayed the metadata log. Until then its image may
// have revoked credentials and ACLs.
func (w *watched) caughtUp() bool {
	select {
	case <-w.ready:
		return true
	default:
		return false
	}
}
