package script

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/checker/decision"
	"github.com/pawlbroker/pawl/sim/internal/checker/resumption"
	"github.com/pawlbroker/pawl/sim/internal/checks"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
)

const (
	topic = "scripted"
	// waitLimit bounds every wait. It is below the defaults of replica.lag.time.max.ms and pawl.recovery.wait.ms.
	waitLimit = 15 * time.Second
	// commitTime bounds the time from a decision of the controller until a script sees it.
	commitTime = 25 * time.Millisecond
)

type node = metadata.NodeID

// env is a script's cluster and client.
type env struct {
	*cluster.Cluster // nil before boot
	conns            *kafka.Cluster

	parentRun
	check string

	formerLeaseEnd clock.Instant                  // leaseGrace after the last restart by maybeReload
	isLost         func(*metadata.Partition) bool // selects the partitions that the script has destroyed, or is nil

	// A script may change these before boot.
	config          swarm.Config
	unmodelled      bool
	hasObjectStore  bool
	observers       []cluster.Observer
	level           metadata.FeatureLevel // at which the cluster stays, or 0 for the newest
	snapshotEntries int64                 // between snapshots of the metadata, or 0 to draw it
}

// boot starts the cluster. The voters are its first nodes.
func (e *env) boot(nodes, voters int64, settings ...metadata.Config) {
	e.config.Nodes, e.config.Voters, e.config.Replication = nodes, min(voters, nodes), nodes
	e.config.NetMicros, e.config.DiskMicros, e.config.JournalFileBytes = 300, 300, 8<<10
	e.config.SnapshotEntries = cmp.Or(e.snapshotEntries, pick[int64](e.rng, 2, 5, 10_000))
	e.Cluster = e.newCluster("a script's cluster", e.config)
	e.Settings, e.Unmodelled = settings, e.unmodelled
	if e.hasObjectStore {
		e.AddObjectStore()
	}
	e.level = cmp.Or(e.level, metadata.NewestLevel)
	e.Observers = append(e.Observers, fetcherSettings{}, bootstrapLevel{level: e.level})
	e.Observers = append(e.Observers, e.observers...)
	if !e.unmodelled {
		decision.Attach(e.Cluster)
		resumption.Attach(e.Cluster)
	}
	e.conns = e.connect()
	e.Boot()
	e.await("the cluster forms", func() bool {
		return e.Controller() != nil && e.image().StoredLevel() == e.level && len(e.Controller().Voters()) == int(e.config.Voters)
	})
	e.settle()
}

// drawTrash returns a setting for a script that deletes topics. To a client, the trash must make no difference.
func (e *env) drawTrash() metadata.Config {
	return cluster.Setting(metadata.TrashRetentionConfig, pick[int64](e.run.Kernel.Stream("script trash"), 0, time.Hour.Milliseconds()))
}

// bootstrapLevel makes a new cluster start at a feature level.
type bootstrapLevel struct {
	cluster.NopObserver
	level metadata.FeatureLevel
}

func (o bootstrapLevel) Starting(_ *cluster.Machine, cfg *broker.Config) {
	cfg.BootstrapLevel = max(o.level, metadata.FloorLevel)
}

// fetcherSettings applies the settings of replica fetches, as a real host does.
type fetcherSettings struct{ cluster.NopObserver }

func (fetcherSettings) Starting(_ *cluster.Machine, cfg *broker.Config) {
	cfg.Fetcher.MaxWait = cluster.Millis(cfg.Broker.Int("replica.fetch.wait.max.ms"))
	cfg.Fetcher.PartitionMaxBytes = int32(cfg.Broker.Int("replica.fetch.max.bytes"))
}

// connect returns new connections to all nodes.
func (e *env) connect() *kafka.Cluster { return connect(e.Cluster, waitLimit) }

// require ends the script unless ok holds and no checker has failed.
func (e *env) require(ok bool, format string, args ...any) {
	if !ok {
		if e.Check.Violate(e.check, format, args...); !e.Ended() {
			e.run.Exempt.Skip(checks.EndedEarly)
		}
	}
	if !ok || e.Ended() {
		panic(ended{})
	}
}

// under makes the failures of f violations of another check than the script's own.
func (e *env) under(check string, f func()) {
	own := e.check
	e.check = check
	f()
	e.check = own
}

// requireEqual requires that two values print the same.
func (e *env) requireEqual(what string, got, want any) {
	e.require(fmt.Sprint(got) == fmt.Sprint(want), "%s: got %v, want %v", what, got, want)
}

// await runs until done holds, and returns how long that took.
func (e *env) await(what string, done func() bool) time.Duration {
	start := e.Kernel.Now()
	e.require(e.RunUntil(waitLimit, done), "timed out waiting until %s", what)
	return e.Kernel.Now().Sub(start)
}

// never requires that a condition stays false for a time.
func (e *env) never(d time.Duration, what string, happens func() bool) {
	e.require(!e.RunUntil(d, happens), "%s", what)
}

// settle waits until the stopped nodes are fenced, and the others serve, have the same metadata and are in sync.
func (e *env) settle() {
	e.await("the cluster settles", e.RateLimited(func() bool {
		return e.Controller() != nil && !slices.ContainsFunc(e.Machines, e.isUnsettled)
	}))
}

func (e *env) isUnsettled(m *cluster.Machine) bool {
	image := e.image()
	b, registered := image.Broker(m.NodeID())
	if m.HeldDown {
		return registered && !b.Fenced
	}
	for p := range image.PartitionsOf(m.NodeID()) {
		if !slices.Contains(p.ISR, m.NodeID()) {
			return true
		}
	}
	if !registered || !b.Active() || !m.Serving() {
		return true
	}
	lacksLease := e.config.Timing.LeaseMillis >= 0 && !m.Node.Leased()
	return lacksLease || m.Node.Image().Hash() != image.Hash()
}

// image returns the controller's metadata, which is empty without a controller.
func (e *env) image() (image metadata.Image) {
	if m := e.Controller(); m != nil {
		image = m.Node.Image()
	}
	return image
}

// partition returns the newest state of the topic's first partition.
func (e *env) partition() *metadata.Partition {
	p, ok := cluster.FindPartition(e.Check.Newest(), firstPartition)
	e.require(ok, "the topic is missing")
	return p
}

func (e *env) inSync(n node) bool { return slices.Contains(e.partition().ISR, n) }

// replica returns the state of that partition on a running node.
func (e *env) replica(n node) partition.Summary {
	status, _ := e.Machine(n).Node.Table().Summary(storage.LogID{Topic: e.partition().Topic})
	return status
}

// anyNode draws a running node.
func (e *env) anyNode() node {
	return pick(e.rng, slices.DeleteFunc(e.NodeIDs(), func(n node) bool { return e.Machine(n).HeldDown })...)
}

func (e *env) kill(nodes ...node) {
	for _, n := range nodes {
		cluster.HoldDown(e.Machine(n))
	}
}

// stop shuts a node down or kills it.
func (e *env) stop(n node) {
	if !e.oneIn(3) {
		e.await("a node stops", beginShutdown(e.Machine(n)))
	}
	e.kill(n)
}

func (e *env) start(nodes ...node) {
	for _, n := range nodes {
		e.Machine(n).ReleaseHold()
	}
}

func (e *env) restart(n node) {
	e.stop(n)
	e.start(n)
	e.settle()
}

// block holds back the packets between a node and some others, until the returned function is called.
func (e *env) block(n node, others ...node) (unblock func()) {
	eachLink := func(change func(from, to simnet.Host)) {
		for _, other := range others {
			change(e.Machine(n).Host(), e.Machine(other).Host())
			change(e.Machine(other).Host(), e.Machine(n).Host())
		}
	}
	eachLink(e.Net.Block)
	return func() { eachLink(e.Net.Unblock) }
}
