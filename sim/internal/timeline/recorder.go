package timeline

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/trace"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Recorder records a simulated run into a Timeline, the run's timeline. It only observes: a run is the same with and
// without it. It identifies a node by its index in Timeline.Hosts, which is the node id minus 1.
//
// A nil Recorder records nothing, so callers need not check whether recording is on. The
// exceptions are Partition, Host and the simnet.Watcher methods, which need a real one.
type Recorder struct {
	timeline *Timeline
	kernel   *kernel.Kernel
	cfg      Config

	partitionIndex map[string]int              // index in timeline.Partitions, by name
	logIndex       map[namedLog]int            // the same, for the replicas that nodes report after every step
	topics         map[metadata.TopicID]string // every topic that any node has known
	nodes          []nodeState
	image          metadata.Image // the newest that any node has applied
	conns          map[simnet.ConnID]*conn

	steppingNode   int   // the node between Step and Stepped, or -1
	cause          Cause // the event that steppingNode is handling
	nextReplyCause Cause // the message behind the next PeerReply; see ReceivePeerReply
	lastCause      Cause // the latest event on any host
	lastCauseAt    clock.Instant

	operationIndex map[operationKey]int // index in timeline.Operations
	operationByID  []int                // the same, by history ID; set by RecordLinearization

	tracing *tracing // nil unless the run is traced
}

type namedLog struct {
	topic string
	index int32
}

// Config describes the simulated cluster to a Recorder.
type Config struct {
	Nodes, Clients int                   // numbers of broker hosts and client hosts
	Host           func(simnet.Host) int // returns a host's index in Timeline.Hosts
	MaxDelay       time.Duration         // maximum message delay without faults
	Tracer         *trace.Tracer         // gets the events of the trace, or is nil
}

// nodeState is what was last recorded for a node, so that only changes are appended.
type nodeState struct {
	state    State
	stopping bool
	replicas map[int]Replica // by partition index; At and Cause are zero
	disk     Disk            // At is zero
	jobs     []pendingJob    // incomplete disk jobs, oldest first
}

// NodeView is the part of *broker.Node from which a Recorder reads the node's state.
type NodeView interface {
	Ready() (missing string, ok bool)
	Table() *partition.Table
	Image() metadata.Image
	Quorum() *quorum.Quorum
	GroupShards(yield func(storage.LogID, record.LeaderEpoch, *group.Shard))
	Transactions() []kmsg.DescribeTransactionsResponseTransactionState
}

// metadataLog is the index of the metadata log in Timeline.Partitions.
const metadataLog = 0

// New resets f and returns a Recorder that records into it.
func New(f *Timeline, k *kernel.Kernel, cfg Config) *Recorder {
	c := &Recorder{
		timeline: f, kernel: k, cfg: cfg, partitionIndex: map[string]int{}, topics: map[metadata.TopicID]string{},
		nodes: make([]nodeState, cfg.Nodes), conns: map[simnet.ConnID]*conn{}, operationIndex: map[operationKey]int{}, steppingNode: -1,
		logIndex: map[namedLog]int{},
	}
	*f = Timeline{Seed: k.Seed(), Nodes: cfg.Nodes}
	for i := range cfg.Nodes {
		f.Hosts = append(f.Hosts, fmt.Sprintf("n%d", i+1))
	}
	for i := range cfg.Clients {
		f.Hosts = append(f.Hosts, fmt.Sprintf("h%d", i))
	}
	c.Partition("__cluster_metadata-0") // added first, so that its index is metadataLog
	c.beginTrace()
	return c
}

// Partition returns the index of a partition in Timeline.Partitions, adding it if it is new.
func (c *Recorder) Partition(name string) int {
	index, ok := c.partitionIndex[name]
	if !ok {
		index = len(c.timeline.Partitions)
		c.partitionIndex[name] = index
		c.timeline.Partitions = append(c.timeline.Partitions, name)
	}
	return index
}

// partitionOf is like Partition, for a topic and an index.
func (c *Recorder) partitionOf(topic string, index int32) int {
	key := namedLog{topic, index}
	i, ok := c.logIndex[key]
	if !ok {
		i = c.Partition(fmt.Sprintf("%s-%d", topic, index))
		c.logIndex[key] = i
	}
	return i
}

// groupPartition returns the index of a group's partition of __consumer_offsets, or -1 if
// that topic does not exist yet.
func (c *Recorder) groupPartition(name string) int {
	t, ok := c.image.Topic(metadata.ConsumerOffsets)
	if !ok {
		return -1
	}
	return c.Partition(fmt.Sprintf("%s-%d", t.Name, metadata.GroupPartition(name, t.Partitions)))
}

// Host returns the name of host i.
func (c *Recorder) Host(i int) string { return c.timeline.Hosts[i] }

// Process records a state change of node i's process, with the reason.
func (c *Recorder) Process(i int, s State, reason string) {
	if c == nil || c.nodes[i].state == s {
		return
	}
	n := &c.nodes[i]
	c.timeline.Lives = append(c.timeline.Lives, ProcessChange{i, c.kernel.Now(), s, reason})
	text := "is " + string(s)
	if s == Down {
		text += ": " + reason
	}
	c.emit(trace.Event{Kind: trace.Process, Source: c.Host(i), Text: text, Fields: map[string]any{"state": s}})
	n.state, n.stopping = s, s == Stopping
	if s == Down {
		c.abandonJobs(n)
		n.replicas = nil
	}
}

// Disk records the bytes used on node i's disk, and how many of them are not synced.
func (c *Recorder) Disk(i int, used, pending int64) {
	if c == nil {
		return
	}
	d := Disk{Node: i, Durable: max(0, used-pending), Pending: pending}
	if n := &c.nodes[i]; n.disk != d {
		n.disk = d
		d.At = c.kernel.Now()
		c.timeline.Disks = append(c.timeline.Disks, d)
	}
}

// Log records a log line of node i.
func (c *Recorder) Log(i int, level slog.Level, msg string, attrs []slog.Attr) {
	if c == nil {
		return
	}
	var b strings.Builder
	b.WriteString(msg)
	for _, a := range attrs {
		fmt.Fprintf(&b, " %s=%s", a.Key, a.Value)
	}
	c.addLine(i, level.String(), b.String())
	c.traceLog(i, level, b.String(), attrs)
}

func (c *Recorder) addLine(i int, level, text string) {
	if c != nil {
		c.timeline.Lines = append(c.timeline.Lines, Line{i, c.kernel.Now(), level, text})
	}
}

// Action records what a script, a scenario or a simulated operator does outside the Kafka protocol.
func (c *Recorder) Action(text string) {
	c.addLine(-1, LevelAction, text)
	c.Note("admin", text)
}

// Reached records a coverage point for the node that is handling an event.
func (c *Recorder) Reached(point string) {
	if c != nil {
		const coverageLevel = "mark" // the Line.Level of a coverage point
		c.addLine(c.steppingNode, coverageLevel, point)
	}
}

// Step must be called before node i handles ev. The event is the Cause of what is recorded
// until Stepped.
func (c *Recorder) Step(i int, ev broker.Event) {
	if c == nil {
		return
	}
	c.steppingNode, c.cause = i, 0
	switch ev := ev.(type) {
	case broker.Request:
		c.cause = c.requestCause(ev)
	case broker.JobDone:
		c.cause = c.jobCause(&c.nodes[i], &ev.Result)
	case broker.PeerReply:
		c.cause, c.nextReplyCause = c.nextReplyCause, 0
	}
	c.lastCause, c.lastCauseAt = c.cause, c.kernel.Now()
}

// Stepped records the changes in node i's state after it has handled an event.
func (c *Recorder) Stepped(i int, node NodeView) {
	if c == nil {
		return
	}
	state := Recovering
	phase, ready := node.Ready() // phase says what the node still waits for
	switch {
	case c.nodes[i].stopping:
		state = Stopping
	case ready:
		state = Serving
	}
	c.Process(i, state, phase)
	c.recordQuorum(i, node)
	c.recordImage(node.Image())
	// Summaries visits the status of each of the node's open replicas.
	node.Table().Summaries(func(status partition.Summary) {
		r := Replica{
			Partition: c.partitionOf(status.Topic, status.Log.Partition), Leads: status.Leads, Epoch: int64(status.LeaderEpoch),
			LogStart: int64(status.LogStart), HighWatermark: int64(status.HighWatermark), OnDisk: int64(status.OnDisk), LogEnd: int64(status.LogEnd),
		}
		r.SetEpochs(status.Epochs)
		if status.Corruption != nil {
			r.Corruption = status.Corruption.Error()
		}
		c.recordReplica(i, r)
	})
	c.traceCoordinators(i, node)
	c.steppingNode, c.cause = -1, 0
}

// recordQuorum records a node's replica of the metadata log. The Raft leader's view of the
// voters is also recorded as that partition's Metadata.
func (c *Recorder) recordQuorum(i int, node NodeView) {
	q := node.Quorum()
	if q == nil {
		return
	}
	applied := int64(node.Image().Offset())
	r := Replica{Partition: metadataLog, Leads: q.Leading(), Epoch: int64(q.Leader().Term), HighWatermark: applied, OnDisk: applied, LogEnd: applied}
	r.LastIndex = int64(q.LastIndex())
	if slices.ContainsFunc(q.Members(), func(m quorum.Member) bool { return m.Voter && int(m.Node) == i+1 }) {
		r.Vote = int(max(q.Vote(), 0))
	}
	// The replica is recorded on every node, but the Metadata only when the leader's replica has changed.
	// The voters stand in for the replicas and the ISR.
	changed := c.recordReplica(i, r)
	if changed && r.Leads {
		entry := Metadata{At: c.kernel.Now(), Leader: i, Epoch: r.Epoch}
		for _, v := range q.Members() {
			if v.Voter {
				entry.Replicas = append(entry.Replicas, int(v.Node)-1)
			}
		}
		entry.ISR = entry.Replicas
		c.recordMetadata(entry)
	}
}

// recordReplica records a replica's state if it has changed, and reports whether it has.
func (c *Recorder) recordReplica(i int, r Replica) bool {
	n := &c.nodes[i]
	r.Node = i
	previous, known := n.replicas[r.Partition]
	if known && previous == r {
		return false
	}
	if n.replicas == nil {
		n.replicas = map[int]Replica{}
	}
	n.replicas[r.Partition] = r
	r.At, r.Cause = c.kernel.Now(), c.cause
	c.timeline.Replicas = append(c.timeline.Replicas, r)
	c.traceReplica(&r)
	return true
}

// recordImage records the partition changes in an image that is newer than any before.
func (c *Recorder) recordImage(image metadata.Image) {
	before := c.image
	if image.Offset() <= before.Offset() {
		return
	}
	c.image = image
	c.recordBrokers(before, image)
	// A partition of a deleted topic gets a last entry without a leader and replicas.
	for t := range before.Topics() {
		if _, ok := image.TopicByID(t.ID); !ok {
			for p := range before.Partitions(t.ID) {
				c.recordMetadata(Metadata{Partition: c.partitionOf(t.Name, p.Index), At: c.kernel.Now(), Leader: -1})
			}
		}
	}
	for t := range image.Topics() {
		c.topics[t.ID] = t.Name
		oldTopic, _ := before.TopicByID(t.ID)
		sameConfig := oldTopic == t
		var configs []string
		for _, config := range t.Configs {
			configs = append(configs, config.Name+"="+config.Value)
		}
		for p := range image.Partitions(t.ID) {
			if old, ok := before.Partition(t.ID, p.Index); ok && old == p && sameConfig && image.MinISR(p) == before.MinISR(p) {
				continue // images share unchanged partitions
			}
			c.recordMetadata(Metadata{
				Partition: c.partitionOf(t.Name, p.Index), At: c.kernel.Now(),
				Leader: int(max(p.Leader, 0)) - 1, Epoch: int64(p.LeaderEpoch), Replicas: hostIndexes(p.Replicas), ISR: hostIndexes(p.ISR),
				MinISR: image.MinISR(p), Configs: configs,
				ELR: hostIndexes(p.ELR), Restarted: hostIndexes(p.Restarted), Adding: hostIndexes(p.Adding), Removing: hostIndexes(p.Removing),
			})
		}
	}
}

// recordBrokers records the changes of the brokers' registrations.
func (c *Recorder) recordBrokers(before, after metadata.Image) {
	for b := range after.Brokers() {
		i := int(b.Node) - 1
		switch old, ok := before.Broker(b.Node); {
		case !ok || old.Epoch != b.Epoch:
			c.recordRegistration(i, fmt.Sprintf("is registered with broker epoch %d", b.Epoch))
		case b.Fenced && !old.Fenced:
			c.recordRegistration(i, "is fenced")
		case !b.Fenced && old.Fenced:
			c.recordRegistration(i, "is unfenced")
		}
	}
}

func (c *Recorder) recordRegistration(node int, change string) {
	c.addLine(node, LevelBroker, change)
	name := c.nodeName(node)
	c.emit(trace.Event{Kind: trace.Metadata, Source: trace.Cluster, Nodes: []string{name}, Text: name + " " + change})
}

// recordMetadata appends m unless it equals the partition's last entry.
func (c *Recorder) recordMetadata(m Metadata) {
	list := c.timeline.Metadata
	for _, previous := range slices.Backward(list) {
		if previous.Partition == m.Partition {
			if previous.At = m.At; reflect.DeepEqual(previous, m) {
				return
			}
			break
		}
	}
	c.timeline.Metadata = append(list, m)
	c.traceMetadata(&m)
}

// hostIndexes converts node ids to sorted host indexes.
func hostIndexes(nodes []metadata.NodeID) []int {
	out := []int{}
	for _, n := range nodes {
		out = append(out, int(n)-1)
	}
	slices.Sort(out)
	return out
}

// Fault records the start of a fault, the nth of its name. AddFaultHosts, SetFaultEnd and
// SetFaultText add details to it.
func (c *Recorder) Fault(name string, n uint64, text string) {
	if c != nil {
		c.timeline.Faults = append(c.timeline.Faults, Fault{Name: name, N: n, At: c.kernel.Now(), Text: text})
		c.traceFault()
	}
}

// AddFaultHosts adds hosts to those that the latest fault affects.
func (c *Recorder) AddFaultHosts(hosts ...int) {
	if c == nil {
		return
	}
	f := &c.timeline.Faults[len(c.timeline.Faults)-1]
	sorted := slices.Sorted(slices.Values(append(f.Hosts, hosts...)))
	f.Hosts = slices.Compact(sorted)
}

// SetDefaultFaultHosts makes the latest fault affect a half-open range of hosts, unless it has named some.
func (c *Recorder) SetDefaultFaultHosts(from, to int) {
	if c == nil || len(c.timeline.Faults[len(c.timeline.Faults)-1].Hosts) > 0 {
		return
	}
	for host := from; host < to; host++ {
		c.AddFaultHosts(host)
	}
}

// AddFaultCutOff adds a node to those that the latest fault separates from the rest.
func (c *Recorder) AddFaultCutOff(node int) {
	if c != nil {
		f := &c.timeline.Faults[len(c.timeline.Faults)-1]
		f.CutOff = append(f.CutOff, node)
	}
}

// SetFaultEnd sets the end time of the latest fault.
func (c *Recorder) SetFaultEnd(until clock.Instant) {
	if c != nil {
		c.timeline.Faults[len(c.timeline.Faults)-1].Until = until
	}
}

// FaultEnder returns a function that ends the latest fault, when it is called, before the time that SetFaultEnd gave it.
func (c *Recorder) FaultEnder() func() {
	if c == nil {
		return func() {}
	}
	index := len(c.timeline.Faults) - 1
	return func() { c.timeline.Faults[index].Until = min(c.timeline.Faults[index].Until, c.kernel.Now()) }
}

// SetFaultText sets the description of the latest fault.
func (c *Recorder) SetFaultText(text string) {
	if c != nil {
		c.timeline.Faults[len(c.timeline.Faults)-1].Text = text
	}
}

// EndFaults records that all active faults end now.
func (c *Recorder) EndFaults() {
	if c == nil {
		return
	}
	for i := range c.timeline.Faults {
		f := &c.timeline.Faults[i]
		f.Until = min(f.Until, c.kernel.Now())
	}
	c.addLine(-1, "info", "faults end")
	c.Note("fault", "all faults end")
}
