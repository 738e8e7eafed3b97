package scenario

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/observer"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

type eventFunc func()

func (f eventFunc) HandleEvent(kernel.EventType, uint64) { f() }

// idleCluster returns a cluster whose main topic has records. prepare runs before it boots.
func idleCluster(cfg swarm.Config, prepare func(*env)) *env {
	e := &env{Set: workload.New(cluster.New(1, cfg))}
	prepare(e)
	setUp(e)
	for index := range int32(cfg.Partitions) {
		e.produce(index, 100)
	}
	e.Machines[0].RestartCleanly() // empties the journal, whose replay would restore corrupt batches
	e.RunFor(time.Second)
	return e
}

// produce sends a record to the first node.
func (e *env) produce(index int32, bytes int) {
	batch := record.NewBuilder().Append(e.Clocks.Now(), nil, make([]byte, bytes)).Build(record.Options{})
	req := kafka.ProduceRequest(history.Partition{Topic: cluster.MainTopic, Index: index}, batch, time.Second)
	e.Probe.SendWithTopicIDs(0, req, func(kmsg.Response, error) {})
	e.RunFor(cluster.Millis(20))
}

func (e *env) failure() string {
	if v := e.Check.First(); v != nil {
		return v.Check
	}
	return e.LivenessFailure
}

func TestSilentCorruptionMustBeFoundInItsOwnLog(t *testing.T) {
	const missed = "the scrub finds corruption"
	for _, test := range []struct {
		scrubs, readsIt, readsOther bool // after a restart
		want                        string
	}{{scrubs: true}, {want: missed}, {readsIt: true}, {readsOther: true, want: missed}} {
		cfg := swarm.Plain()
		cfg.Partitions, cfg.Scrub.BytesPerSecond = 2, 1<<20
		e := idleCluster(cfg, func(*env) {})
		m := e.Machines[0]
		e.Kernel.At(e.Kernel.Now(), eventFunc(func() {
			if !test.scrubs {
				e.Config.Scrub.BytesPerSecond = 0
			}
			m.Kill()
		}), 0, 0)
		e.Kernel.After(time.Second, eventFunc(func() {
			for _, replica := range corruptibleReplicas(m.Node.Table()) {
				p := history.Partition{Topic: replica.Topic, Index: replica.Log.Partition}
				isCorrupt := e.Exempt.Holds(exempt.Partition(p), exempt.CorruptFile)
				if test.readsOther && !isCorrupt {
					e.allowCorruption(1, replica.Log)
					m.Disk.FlipBit(replica.View.Files()[0], 30, 0)
				} else if !test.readsIt {
					continue
				}
				e.Probe.SendWithTopicIDs(0, kafka.FetchRequest(p, 0, 1<<20), func(kmsg.Response, error) {})
			}
		}), 0, 0)
		silentCorruption(e)
		wentOffline := len(e.Check.Corruption) > 0
		if e.Counts["silent corruption"] != 1 || e.failure() != test.want || wentOffline != (test.readsIt || test.readsOther) {
			t.Errorf("%+v: got %q, offline %t, counts %v", test, e.failure(), wentOffline, e.Counts)
		}
	}
}

type growingNode struct {
	*broker.Node
	size func() int
	pool []byte
}

func (n *growingNode) Step(ev broker.Event) {
	n.pool = make([]byte, n.size())
	n.Node.Step(ev)
}

func TestGrowthIsALeakOnlyIfItLastsAllRounds(t *testing.T) {
	for rounds, want := range map[int]string{7: "", 8: "no memory leak"} {
		cfg := swarm.Plain()
		cfg.Nodes, cfg.Replication, cfg.FreeMillis = 2, 2, 0
		e := idleCluster(cfg, func(e *env) {
			e.NewNode = func(cfg broker.Config, host broker.Env) cluster.Node {
				return &growingNode{Node: broker.New(cfg, host), size: func() int { return min(e.numProbes, rounds) }}
			}
		})
		e.AwaitConvergence()
		if findLeaks(e); e.failure() != want {
			t.Errorf("growth in %d rounds: got %q, want %q", rounds, e.failure(), want)
		}
	}
}

// limitLifter starts stores with the default limit of the held journal, after the checker has read the small one.
type limitLifter struct{ cluster.NopObserver }

func (limitLifter) Starting(m *cluster.Machine, _ *broker.Config) { m.Corrupted = false }

func TestHeldJournalMustKeepItsBound(t *testing.T) {
	for store, want := range map[cluster.Observer]string{cluster.NopObserver{}: "", limitLifter{}: "a held journal is bounded"} {
		cfg := swarm.Plain()
		cfg.Partitions, cfg.JournalFileBytes, cfg.LargeAppend = 2, 8<<10, 4<<10
		e := idleCluster(cfg, func(e *env) { observer.Attach(e.Cluster) })
		e.Observers = append(e.Observers, store)
		m := e.Machines[0]
		e.produce(0, 5000) // recovery reads the header of a large append from its segment
		view := corruptibleReplicas(m.Node.Table())[0].View
		m.Corrupted = m.Disk.BreakSector(view.Files()[0], view.Size()-5050)
		e.Check.FileCorrupted(0, view.Files()[0])
		m.Kill()
		e.RunUntil(cluster.HealLimit, m.Serving)
		for range 60 {
			e.produce(1, 2000)
		}
		m.Shutdown()
		e.RunUntil(cluster.HealLimit, func() bool { return m.Node == nil })
		if !e.Check.CheckpointsSuspended(0) || e.failure() != want {
			t.Errorf("held %t: got %q, want %q", e.Check.CheckpointsSuspended(0), e.failure(), want)
		}
	}
}

func TestFailedDiskWaitsOnlyForSpaceThatWasFreed(t *testing.T) {
	for freed, want := range map[bool]string{true: "", false: "a requested move completes"} {
		cfg := swarm.Plain()
		cfg.Partitions, cfg.Disks.More, cfg.Cleanup.ReserveBytes, cfg.Scenario = 8, 1, 256<<10, swarm.FailedDisk
		e := idleCluster(cfg, func(*env) {})
		m := e.Machines[0]
		disk := m.DiskAt(1)
		m.DiskWasFull = true
		disk.SetCapacity(disk.Used())
		if !e.RunUntil(cluster.HealLimit, func() bool { return m.Node.Table().Disk().Full }) {
			t.Fatalf("the disk is not reported as full: %s", e.failure())
		}
		if freed {
			disk.SetCapacity(-1)
		}
		if failedDisk(e); e.failure() != want {
			t.Errorf("freed %t: got %q, want %q", freed, e.failure(), want)
		}
	}
}

func TestFailedDiskWaitsForSpaceWithoutAReserve(t *testing.T) {
	cfg := swarm.Plain()
	cfg.Partitions, cfg.Disks.More, cfg.Scenario = 8, 1, swarm.FailedDisk
	e := idleCluster(cfg, func(*env) {})
	m := e.Machines[0]
	disk := m.DiskAt(1)
	m.DiskWasFull = true
	disk.SetCapacity(disk.Used())
	hasNoSpace := func() bool { d := m.Node.Table().Disk(); return d.TotalBytes > 0 && d.FreeBytes == 0 }
	if !e.RunUntil(cluster.HealLimit, hasNoSpace) {
		t.Fatalf("the node does not measure the disk: %s", e.failure())
	}
	disk.SetCapacity(-1)
	if failedDisk(e); e.failure() != "" {
		t.Error(e.failure())
	}
}

// Only a disk without room skips the check of a failed disk.
func TestFailedDiskWithRoomMustBeReported(t *testing.T) {
	for writesSucceed, want := range map[bool]string{false: "", true: "the controller does not learn of a failed disk"} {
		cfg := swarm.Plain()
		cfg.Partitions, cfg.Disks.More, cfg.Scenario = 4, 1, swarm.FailedDisk
		e := idleCluster(cfg, func(*env) {})
		m := e.Machines[0]
		var restoreDisk eventFunc
		restoreDisk = func() {
			if m.HoldDiskRepair {
				m.DiskAt(1).SetReadOnly(false)
			} else {
				e.Kernel.After(10*time.Microsecond, restoreDisk, 0, 0)
			}
		}
		if writesSucceed {
			restoreDisk()
		}
		failedDisk(e)
		if got := e.failure(); e.Counts["failed disk"] != 1 || e.Counts["failed disk without room for a move"] != 0 || got != want {
			t.Errorf("writes succeed %t: got %q, counts %v", writesSucceed, got, e.Counts)
		}
	}
}
