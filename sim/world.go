// Package sim runs nodes, their disks, their network and their clients on one
// goroutine, from one seed: the same seed and configuration give the same run,
// to the bit. The nodes, storage and the wire codec are the ones that ship;
// what surrounds them is made here, and fails as FAULTS.md says.
package sim

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/check"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/film"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/sim/tenure"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
	"github.com/pawlbroker/pawl/workloads/admin"
	"github.com/pawlbroker/pawl/workloads/appendlog"
	"github.com/pawlbroker/pawl/workloads/offsets"
)

const (
	topicName  = "log"
	adminTopic = "admin-"                 // and a number
	clusterID  = "c2ltdWxhdGVkLWNsdXN0ZQ" // 22 characters of URL-safe base64

	setupLimit = 60 * time.Second // simulated, for a topic to be created
	healLimit  = 60 * time.Second // simulated, for everything to end well once faults have
	// spoiledLimit is healLimit where bits have flipped or sectors broken. One
	// node cannot repair that, so an end is not owed, only nothing false.
	spoiledLimit = 3 * time.Second
	// settle is how long, in simulated time, anything sent can be on its way once
	// faults have ended.
	settle    = 3 * time.Second
	wallStart = 1_780_000_000_000

	// tableEvery is after how many steps of the node its producers' state is
	// looked at, beside at every end of a process. Everything else is at each.
	tableEvery = 64
)

// World is one run.
type World struct {
	k        *kernel.Kernel
	plan     plan.Plan
	cfg      swarm.Config // the plan's
	net      *simnet.Net
	machines []*machine
	mind     func(*machine, broker.Env) mind
	check    *check.Checker
	faults   faults
	camera   *film.Camera // nil if nobody watches
	reign    reign

	loads           []workloads.Workload // the first is that of the log
	rota            *client.Rota
	clusters        []*client.Cluster // as clients see it; several may share one
	clients         int               // that have been added
	actors          []*client.Actor
	others          []free           // clients that follow no workload
	passer          *client.Passer   // may be nil
	operator        *client.Operator // may be nil
	gambler         *client.Gambler  // may be nil
	hasty           []*client.Hasty
	members         []*client.Member
	tenures         *tenure.Judge
	catalogue       *client.Catalogue // of what they may have
	offered, chosen int               // topics that are there for members to choose, asked for and created
	rejoined        int64             // groups that were at rest, and of which somebody left and came back
	tail            *client.Tail
	patron          *client.Cluster // of customers, and of who inquires
	customers       int             // that there were

	cuts  []Cut
	cutOK func(event int64, left uint64) bool // see Options.Cut
	known bool                                // it said no

	technician technician
	cleanup    *cleanup
	upgrade    upgrade
	clocks     wallClocks

	brokerConfig metadata.BrokerConfig // the same on every node

	counts  map[string]int64 // what happened, by name
	reached map[string]int64
	steps   int64
	created int    // topics
	lost    bool   // a disk was replaced that alone had everything of a partition
	stuck   string // why the run did not end well
}

// Result is what came of a run.
type Result struct {
	// Plan repeats the run: it has everything that was decided on.
	Plan       plan.Plan
	Verdict    string // "ok", "violation" or "stuck"
	Violation  *check.Violation
	At         clock.Instant // when it was noticed
	Hash       uint64
	Simulated  time.Duration
	Events     int64
	OK         int
	Failed     int
	Unknown    int
	Faults     map[string]int64
	Reached    map[string]int64
	History    *history.History
	Recoveries int64
	// Calls is at how many calls of each node, while there was load, each fault could have
	// struck that can do so at a chosen one.
	Calls [][swarm.FaultKinds]int64
	// Cuts are the power cuts, as they came.
	Cuts []Cut
	// Followed are the packets after the first that was lost by a plan, while there was load:
	// whether each was between the same ends.
	Followed []bool
	// Known says that Options.Cut ended the run.
	Known bool
}

// Cut is a power cut, and what came of it.
type Cut struct {
	On    int64         // the node, from 1
	At    time.Duration // since clients and faults began
	Calls int64         // of the file system, until the node served again; 0 if it did not
}

// Options are how a run is watched. None of them changes it, but for a visitor who asks for
// something.
type Options struct {
	// Trace, if not nil, gets a line for everything that happens, or for what happens to
	// those in Only: n1 is a node, c0 a client; and there are net, image (the metadata),
	// fault and world.
	Trace io.Writer
	Only  []string
	// Film, if not nil, gets the run as data.
	Film *film.Film
	// Visit, if not nil, is called before everything that happens while there is load, with
	// the instant at which it will. A visitor may take time, and ask for faults, each of a
	// kind, on a node and for a while: they strike next, and are in the result's plan.
	Visit func(next clock.Instant) []plan.Fault
	// Cut, if not nil, is told at which event each power cut came, and a digest of what it has
	// left on the disk. It says whether the run is to go on: two that were the same until then, and
	// find the same disk, are the same from there on.
	Cut func(event int64, left uint64) bool
}

// Run makes a run. Only one may go on in a process at a time, because marks are counted
// in one place.
func Run(p plan.Plan, o Options) (Result, error) {
	w := newWorld(p)
	w.faults.visit, w.cutOK = o.Visit, o.Cut
	if o.Trace != nil {
		w.k.Trace.Print(o.Trace)
		w.k.Trace.Only(o.Only)
		w.check.Say = func(what string) { w.k.Trace.Say("image", what) }
	}
	if o.Film != nil {
		w.watch(o.Film)
	}
	assert.CountReached(func(mark string) {
		w.reached[mark]++
		w.camera.Reached(mark)
	})
	defer assert.CountReached(nil)
	for _, m := range w.machines {
		m.boot()
	}
	if w.setUp() {
		w.loaded()
		w.healed()
	}
	if !w.known {
		w.judge()
	}
	result := w.result()
	w.filmed(&result)
	return result, w.k.Trace.Flush()
}

// newWorld returns a world whose machines are not started.
func newWorld(p plan.Plan) *World {
	cfg := p.Config
	for _, f := range p.Faults {
		cfg.Faults[f.Kind] = max(cfg.Faults[f.Kind], 1) // it may happen, however often that was to be
	}
	w := &World{
		k: kernel.New(p.Seed), plan: p, cfg: cfg, check: check.New(int(cfg.Nodes)),
		counts: map[string]int64{}, reached: map[string]int64{},
	}
	w.mind = func(m *machine, env broker.Env) mind { return broker.New(w.nodeConfig(m), env) }
	w.net = simnet.New(w.k, simnet.Config{
		MinDelay: 20 * time.Microsecond, MaxDelay: time.Duration(cfg.NetMicros) * time.Microsecond, SplitPercent: int(cfg.SplitPercent),
	})
	w.technician.w, w.check.Heard, w.check.Peace = w, w.heard, w.peace
	w.cleanup, w.upgrade.w, w.clocks.w = newCleanup(w), w, w
	w.check.Host = w.cleanup.host()
	for i := range int(cfg.Nodes) {
		m := &machine{w: w, id: i, disk: simdisk.New()}
		m.who = who(m.nodeID())
		w.machines = append(w.machines, m)
	}
	return w
}

// free is a client that follows no workload.
type free interface {
	Retire()    // begins nothing more
	Idle() bool // has nothing left to do of what it has begun
}

// clientHost is where a client runs.
func clientHost(i int) simnet.Host { return simnet.Host(swarm.MostNodes + i) }

// ended says whether there is no point in going on.
func (w *World) ended() bool { return w.known || w.check.First() != nil }

// runUntil steps the world until done says so, and reports whether that came
// before the limit.
func (w *World) runUntil(limit time.Duration, done func() bool) bool {
	end := w.k.Now().Add(limit)
	for !w.ended() {
		if done() {
			return true
		}
		if w.k.Next() > end {
			w.k.Run(end) // now is then, whatever came last
			return false
		}
		w.k.Step()
	}
	return false
}

// runWhile is runUntil, with a limit that begins anew whenever there is progress.
func (w *World) runWhile(limit time.Duration, progress func() int64, done func() bool) bool {
	for {
		was := progress()
		if w.runUntil(limit, done) {
			return true
		}
		if w.ended() || progress() == was {
			return false
		}
	}
}

// setUp waits for the nodes and creates the topic.
func (w *World) setUp() bool {
	var hosts []simnet.Host
	for _, m := range w.machines {
		hosts = append(hosts, m.host())
	}
	for i := range int(w.cfg.Sessions) {
		w.clusters = append(w.clusters, client.NewCluster(w.k, w.net, i, clientHost(i), hosts,
			time.Duration(w.cfg.PatienceMillis)*time.Millisecond, w.breach))
	}
	topic := w.topic(topicName, w.partitions())
	if len(w.machines) > 1 {
		if !w.runUntil(setupLimit, w.joined) && !w.ended() {
			w.stuck = "the cluster was not formed in time"
			return false
		}
	}
	topics := []client.NewTopic{topic}
	if w.lax() {
		topics = append(topics, w.laxTopic())
	}
	topics = append(topics, w.cleanup.topics()...)
	for _, t := range topics {
		client.CreateTopic(w.k, w.clusters[0], t, func() { w.created++ })
	}
	if !w.runUntil(setupLimit, func() bool { return w.created == len(topics) && w.knows(topics) }) && !w.ended() {
		w.stuck = "the topic was not created in time"
		return false
	}
	return !w.ended()
}

// topic is one as the configuration wants it.
func (w *World) topic(name string, partitions int) client.NewTopic {
	t := client.NewTopic{Name: name, Partitions: int32(partitions), Replication: int16(w.cfg.Replication),
		Configs: map[string]string{"segment.bytes": fmt.Sprint(w.cfg.SegmentBytes)}}
	if len(w.machines) > 1 {
		t.Configs["min.insync.replicas"] = fmt.Sprint(w.cfg.MinISR)
	}
	return t
}

// joined says whether every node serves, and the cluster takes all of them for
// good.
func (w *World) joined() bool {
	for _, m := range w.machines {
		if m.node == nil || !m.ready() {
			return false
		}
		if b, ok := w.check.Newest().Broker(m.nodeID()); !ok || b.Fenced {
			return false
		}
	}
	return true
}

// knows says whether every node knows the topics.
func (w *World) knows(topics []client.NewTopic) bool {
	for _, m := range w.machines {
		if m.node == nil {
			return false
		}
		for _, t := range topics {
			if _, ok := m.node.Image().Topic(t.Name); !ok {
				return false
			}
		}
	}
	return true
}

func (w *World) breach(what string) { w.check.Violate("the protocol is kept", "%s", what) }

// loaded runs clients and faults.
func (w *World) loaded() {
	cfg := appendlog.DefaultConfig()
	for i := range w.cfg.Partitions {
		cfg.Partitions = append(cfg.Partitions, history.Partition{Topic: topicName, Index: int32(i)})
	}
	cfg.Producers, cfg.IdempotentProducers, cfg.Readers = int(w.cfg.Producers), int(w.cfg.Idempotent), int(w.cfg.Readers)
	cfg.Deleters = int(w.cfg.Deleters)
	cfg.MaxBatch, cfg.MaxSize = int(w.cfg.MaxBatch), int(w.cfg.MaxRecord)
	cfg.ReadMaxBytes, cfg.Acks = int32(w.cfg.ReadBytes), workloads.Acks(w.cfg.Acks)
	load, err := appendlog.New(cfg)
	if err != nil {
		panic(err) // the configuration was validated
	}
	clients := client.Config{
		Think: time.Duration(w.cfg.ThinkMicros) * time.Microsecond, MaxWait: 500 * time.Millisecond,
		RestartPercent: int(w.cfg.RestartPercent), CompressedIn10: int(w.cfg.Compressed), Wall: w.wall,
		Topic: w.topic("", 1),
	}
	w.rota = client.NewRota(w.k, &w.plan)
	w.act(load, clients, slices.Concat(numbered("producer", w.cfg.Producers), numbered("idempotent", w.cfg.Idempotent),
		numbered("reader", w.cfg.Readers), numbered("deleter", w.cfg.Deleters)))
	for _, who := range numbered("pipeline", w.cfg.Pipelines) {
		id := w.newClient()
		w.others = append(w.others, client.NewPipeline(w.k, w.cluster(id), w.rota.Of(who), history.Client(id), w.pipePartition(), w.check, clients))
	}
	w.tail = client.NewTail(w.k, w.cluster(w.newClient()), w.rota.Of("tail"), topicName, w.partitions(), w.check, clients)
	if w.cfg.Passers > 0 {
		id := w.newClient()
		w.passer = client.NewPasser(w.k, w.cluster(id), w.rota.Of("passer"), history.Client(id), w.topic("", 1), w.check, clients,
			func(what string) { w.check.Violate("a new topic has nothing of an old one", "%s", what) })
		w.others = append(w.others, w.passer)
	}
	if w.cfg.Operators > 0 {
		w.operator = client.NewOperator(w.k, w.cluster(w.newClient()), w.rota.Of("operator"), w.operatorConfig())
		w.others = append(w.others, w.operator)
	}
	if w.cfg.Admins > 0 {
		w.administer(clients)
	}
	w.gamble(clients)
	if w.cfg.Committers > 0 {
		w.commit(clients)
	}
	w.hurry()
	w.group()
	w.inquire()
	w.upgrade.start()
	w.cleanup.start()
	w.faults.begin(w)
	since, lasts := w.k.Now(), time.Duration(w.cfg.DurationMillis)*time.Millisecond
	for w.runUntil(since.Add(lasts).Sub(w.k.Now()), func() bool { return w.faults.visited() || w.faults.leaving != nil }) {
		w.faults.leave()
	}
	if w.ended() {
		w.plan.Config.DurationMillis = int64(w.k.Now().Sub(since)/time.Millisecond) + 1
	} else {
		w.k.Run(since.Add(lasts)) // or faults would end with the last event before that
	}
	w.faults.end()
}

// newClient is the number of a client that is added.
func (w *World) newClient() int {
	w.clients++
	return w.clients - 1
}

// numbered are the names of n clients of a kind.
func numbered(kind string, n int64) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%d", kind, i)
	}
	return names
}

// act adds a workload with its clients.
func (w *World) act(load workloads.Workload, clients client.Config, names []string) {
	w.loads = append(w.loads, load)
	load = w.camera.Watch(load, w.clients, func(id int) int { return w.place(clientHost(id % len(w.clusters))) })
	for i, who := range names {
		w.actors = append(w.actors, client.NewActor(w.k, w.cluster(w.newClient()), w.rota.Of(who), history.Client(i), load, w.check, clients))
	}
}

// administer adds clients that create, delete and configure topics.
func (w *World) administer(clients client.Config) {
	cfg := admin.DefaultConfig(adminTopic+"0", adminTopic+"1")
	cfg.Clients, cfg.OperationsPerClient = int(w.cfg.Admins), adminOperations
	load, err := admin.New(cfg)
	if err != nil {
		panic(err) // the configuration was validated
	}
	load.Apart = w.hopeless // then nobody waits until they have
	w.act(load, clients, numbered("admin", w.cfg.Admins))
}

// hurry adds operators that change who votes in haste, with connections of their own:
// an answer that waits is in the way of all behind it.
func (w *World) hurry() {
	var hosts []simnet.Host
	for _, m := range w.machines {
		hosts = append(hosts, m.host())
	}
	for i, who := range numbered("hasty", w.cfg.Hasty) {
		at := int(w.cfg.Sessions) + i
		c := client.NewCluster(w.k, w.net, at, clientHost(at), hosts, time.Duration(w.cfg.PatienceMillis)*time.Millisecond, w.breach)
		h := client.NewHasty(w.k, c, w.rota.Of(who), time.Duration(w.cfg.OperateMillis)*time.Millisecond)
		w.hasty, w.others = append(w.hasty, h), append(w.others, h)
	}
}

// commit adds clients that commit and fetch offsets of groups.
func (w *World) commit(clients client.Config) {
	cfg := offsets.DefaultConfig("g", history.Partition{Topic: topicName, Index: 0}, history.Partition{Topic: topicName, Index: int32(w.partitions()) - 1})
	cfg.Groups = append(cfg.Groups, "other")
	cfg.DeletePerMille = int(w.cfg.ForgetPerMille)
	if w.cfg.Admins > 0 && w.cfg.Fleeting > 0 {
		cfg.Fleeting = []history.Partition{{Topic: adminTopic + "0"}, {Topic: adminTopic + "1"}}
	}
	cfg.Clients, cfg.OperationsPerClient = int(w.cfg.Committers), adminOperations
	load, err := offsets.New(cfg)
	if err != nil {
		panic(err) // the configuration was validated
	}
	w.act(load, clients, numbered("committer", w.cfg.Committers))
}

// adminOperations is how much an admin does at most: what it does is judged by
// search.
const adminOperations = 100

// operatorConfig is what an operator may do. Voters are left alone where one disk
// too many could be gone: each of two that vote is needed.
func (w *World) operatorConfig() client.OperatorConfig {
	c := client.OperatorConfig{
		Every: time.Duration(w.cfg.OperateMillis) * time.Millisecond, Topic: topicName, Partitions: w.partitions(), Replication: int(w.cfg.Replication),
		Grown: w.grown, Most: w.partitions() + int(w.cfg.Growth),
		Offsets: int(w.cfg.OperateOffsets), OffsetParts: offsetPartitions, Hasty: w.cfg.Hasty > 0,
	}
	if w.cfg.Voters >= 3 || !w.cfg.Destroys() {
		c.Voters = int(w.cfg.Voters)
	}
	return c
}

// partitions is how many the topic has: those of the workload, and one for the
// pipelines.
func (w *World) partitions() int { return int(w.cfg.Partitions) + 1 }

// grown is how many the topic has by now: an operator may have added some, to which nobody
// writes.
func (w *World) grown() int {
	t, _ := w.check.Newest().Topic(topicName)
	return int(t.Partitions)
}

func (w *World) pipePartition() history.Partition {
	return history.Partition{Topic: topicName, Index: int32(w.cfg.Partitions)}
}

// cluster is the one that a client has, perhaps with others.
func (w *World) cluster(i int) *client.Cluster { return w.clusters[i%len(w.clusters)] }

func (w *World) rest(resting bool) {
	for _, a := range w.actors {
		a.Rest(resting)
	}
	for _, o := range w.others {
		o.Retire() // for good: only workloads have something left to do
	}
}

func (w *World) idle() bool {
	for _, a := range w.actors {
		if _, busy := a.Busy(); busy {
			return false
		}
	}
	return !slices.ContainsFunc(w.others, func(o free) bool { return !o.Idle() })
}

func (m *machine) ready() bool {
	_, ok := m.node.Ready()
	return ok
}

// afterStep looks at a node; at its partitions only if the event may have been
// about them.
func (w *World) afterStep(m *machine, quiet bool) {
	w.steps++
	if m.node == nil {
		return
	}
	if m.ready() {
		w.check.Serves(m.id)
	}
	if q := m.node.Quorum(); q != nil && q.Leading() {
		term := q.Leader().Term
		w.check.Leading(m.id, term)
		if term > w.reign.term {
			w.reign = reign{term, w.k.Now()}
		}
	}
	moved := w.check.Image(m.id, m.node.Image())
	if moved {
		w.upgrade.observe(m)
	}
	switch {
	case w.steps%tableEvery == 0:
		w.check.Table(m.id, m.node.Table())
	case moved || !quiet:
		w.check.Step(m.id, m.node.Table())
	default:
		return
	}
	w.check.Groups(m.id, m.node.Coordinator(), w.steps%tableEvery == 0)
}

// beforeEnd looks at a node that is about to be no more.
func (w *World) beforeEnd(m *machine) {
	if m.node != nil {
		w.check.Table(m.id, m.node.Table())
	}
	if peak := m.disk.PeakOpenFiles(); peak > m.maxOpenFiles() {
		w.check.Violate("open files are bounded", "%s had %d files open, the limit is %d", m.who, peak, m.maxOpenFiles())
	}
	w.check.Ended(m.id)
}

func (w *World) noteRecovery(r *storage.Recovered) {
	w.counts["recovery"]++
	if r.Groups > 0 {
		w.counts["recovery replayed the journal"]++
	}
}

func (w *World) count(what string) { w.counts[what]++ }

// wall is the true time of day.
func (w *World) wall() record.Timestamp {
	return wallStart + record.Timestamp(w.k.Now()/clock.Instant(time.Millisecond))
}

func (w *World) nodeConfig(m *machine) broker.Config {
	c := broker.DefaultConfig(m.nodeID(), clusterID)
	set := append(w.groupConfigs(), metadata.Config{Name: "log.segment.delete.delay.ms", Value: fmt.Sprint(w.cfg.FreeMillis)})
	set = append(set, w.cleanup.brokerConfigs()...)
	if len(w.machines) > 1 {
		c.Host, c.Port = m.who, clientPort
		c.PeerHost, c.PeerPort = m.who, peerPort
		c.Membership.JumpProbation = jumpProbation
		c.Rack = client.Rack(m.id)
		set = append(set, []metadata.Config{
			{Name: "offsets.topic.num.partitions", Value: fmt.Sprint(offsetPartitions)},
			{Name: "offsets.retention.check.interval.ms", Value: fmt.Sprint(w.cfg.ExpiryMillis)},
			{Name: "offsets.retention.minutes", Value: fmt.Sprint(w.retentionMinutes())},
			{Name: "offsets.topic.replication.factor", Value: fmt.Sprint(w.cfg.Replication)},
			{Name: "min.insync.replicas", Value: fmt.Sprint(w.cfg.MinISR)},
			{Name: "broker.session.timeout.ms", Value: fmt.Sprint(w.cfg.SessionMillis)},
			{Name: "leader.imbalance.check.interval.seconds", Value: fmt.Sprint(w.cfg.RebalanceSeconds)},
		}...)
		for _, v := range w.machines[:w.cfg.Voters] {
			c.Controllers = append(c.Controllers, wire.Peer{ID: v.nodeID(), Host: v.who, Port: peerPort})
		}
	}
	var err error
	if c.Broker, err = metadata.NewBrokerConfig(set); err != nil {
		panic(err) // the configuration was validated
	}
	w.brokerConfig = c.Broker
	if n := w.cfg.Cleanup.SnapshotBytes; n > 0 {
		c.Quorum.MaxLogBytes = n
	}
	if n := w.cfg.Cleanup.ChunkBytes; n > 0 {
		c.Quorum.SnapshotChunkBytes = int(n)
	}
	w.upgrade.configure(m, &c)
	c.Partition.MaxLag = time.Duration(w.cfg.LagMillis) * time.Millisecond
	c.CheckpointBytes, c.SnapshotEntries = w.cfg.CheckpointBytes, uint64(w.cfg.SnapshotEntries)
	return c
}

// offsetPartitions is how many partitions __consumer_offsets has in a cluster.
const offsetPartitions = 2

// retentionMinutes is how long offsets are kept: longer than a run, by clocks that tell
// the time.
func (w *World) retentionMinutes() int {
	if w.cfg.Faults[swarm.WallStep] > 0 {
		return 3 * 24 * 60
	}
	return 10
}

func (w *World) storageConfig() storage.Config {
	c := storage.DefaultConfig()
	c.LargeAppend, c.JournalFileBytes = w.cfg.LargeAppend, w.cfg.JournalFileBytes
	c.JournalGrowBytes, c.IndexIntervalBytes = w.cfg.JournalGrowBytes, w.cfg.IndexIntervalBytes
	return c
}
