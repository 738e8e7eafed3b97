package broker_test

import (
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// coordinatorHost runs a single node on real storage code with a virtual clock. It can
// restart the node and pause a coordinator's load.
type coordinatorHost struct {
	tb      testing.TB
	fs      vfs.FS
	cfg     broker.Config
	node    *broker.Node
	holder  *job.Holder
	jobs    [job.NumQueueKinds][]job.Job
	replies map[uint64]wire.Body
	mute    time.Duration // of the latest response
	seq     uint64
	now     clock.Instant
	stopped bool
	objects objectHost

	loads      []job.Load    // since the last start
	loadTime   time.Duration // CPU time spent reading and replaying them
	pauseLoads bool
	paused     []job.Result
}

// newCoordinatorHost starts a node with a topic "t" of 100 partitions and a group
// coordinator. Each setting is "name=value".
func newCoordinatorHost(tb testing.TB, fs vfs.FS, settings ...string) *coordinatorHost {
	return newCoordinatorHostWith(tb, fs, broker.DefaultConfig(1, "test"), settings...)
}

func newCoordinatorHostWith(tb testing.TB, fs vfs.FS, cfg broker.Config, settings ...string) *coordinatorHost {
	h := &coordinatorHost{tb: tb, fs: fs, cfg: cfg, replies: map[uint64]wire.Body{}}
	configs := []metadata.Config{{Name: "offsets.topic.num.partitions", Value: "1"}}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs = append(configs, metadata.Config{Name: name, Value: value})
	}
	var err error
	if h.cfg.Broker, err = metadata.NewBrokerConfig(configs); err != nil {
		tb.Fatal(err)
	}
	h.start()
	tb.Cleanup(h.stop)
	h.call(&kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 100, ReplicationFactor: 1}}})
	h.call(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "g"})
	h.advance(time.Second)
	return h
}

func (h *coordinatorHost) Now() clock.Instant { return h.now }
func (h *coordinatorHost) Wall() record.Timestamp {
	return 1_700_000_000_000 + record.Timestamp(time.Duration(h.now).Milliseconds())
}
func (h *coordinatorHost) Submit(j job.Job) { h.jobs[j.Queue()] = append(h.jobs[j.Queue()], j) }
func (h *coordinatorHost) Reply(c broker.Caller, r wire.Response) {
	h.replies[c.Seq], h.mute = r.Body, r.Mute
}
func (h *coordinatorHost) Log(level slog.Level, text string, attrs ...slog.Attr) {
	if level >= slog.LevelWarn {
		h.tb.Log(text, attrs)
	}
}

func (h *coordinatorHost) start() {
	h.boot()
	h.advance(2 * time.Second)
}

// boot creates a node that has not recovered yet.
func (h *coordinatorHost) boot() {
	h.holder, h.jobs, h.stopped = job.NewHolder(h.fs, storage.DefaultConfig()), [job.NumQueueKinds][]job.Job{}, false
	h.loads, h.loadTime = nil, 0
	h.objects.reset(h)
	h.node = broker.New(h.cfg, broker.Env{
		Clock: h, Disk: h, Network: h, Log: h, Objects: &h.objects, Rand: rand.New(rand.NewPCG(1, uint64(h.now))),
		Stop: func(reason error) {
			if h.stopped = true; reason != nil {
				h.tb.Fatal(reason)
			}
		},
	})
}

func (h *coordinatorHost) stop() {
	if !h.stopped {
		h.node.Step(broker.Shutdown{})
		h.until(func() bool { return h.stopped })
	}
}

func (h *coordinatorHost) restart() {
	h.stop()
	h.start()
}

// runJobs runs the submitted jobs and reports whether there were any.
func (h *coordinatorHost) runJobs() (ran bool) {
	for queueKind := range h.jobs {
		jobs := h.jobs[queueKind]
		if h.jobs[queueKind] = nil; len(jobs) == 0 || h.stopped {
			continue
		}
		began, loads := cpuTime(h.tb), len(h.loads)
		for _, res := range job.Run(h.holder, jobs) {
			load, ok := res.Job.(job.Load)
			if ok {
				h.loads = append(h.loads, load)
			}
			if ok && h.pauseLoads {
				h.paused = append(h.paused, res)
			} else if !h.stopped {
				h.node.Step(broker.JobDone{Result: res})
			}
		}
		if ran = true; len(h.loads) > loads {
			h.loadTime += cpuTime(h.tb) - began
		}
	}
	return ran
}

func (h *coordinatorHost) resumeLoads() {
	for _, res := range h.paused {
		h.node.Step(broker.JobDone{Result: res})
	}
	h.pauseLoads, h.paused = false, nil
	h.advance(time.Second)
}

func (h *coordinatorHost) advance(d time.Duration) {
	end := h.now.Add(d)
	for {
		for h.runJobs() || h.objects.runTasks(h) {
		}
		if h.stopped || h.node.NextWake() > end {
			break
		}
		h.now = max(h.now, h.node.NextWake())
		h.node.Step(broker.Wake{})
	}
	h.now = end
}

func (h *coordinatorHost) until(done func() bool) {
	h.tb.Helper()
	for deadline := h.now.Add(time.Minute); !done(); h.advance(time.Millisecond) {
		if h.now > deadline {
			h.tb.Fatal("no progress in a minute of virtual time")
		}
	}
}

// send submits a request and returns a function that waits for its response.
func (h *coordinatorHost) send(r wire.Request) func() wire.Body {
	h.seq++
	seq := h.seq
	r.Peer = wire.NoPeer
	h.node.Step(broker.Request{Caller: broker.Caller{Conn: 1, Seq: seq}, Request: r})
	return func() wire.Body {
		defer delete(h.replies, seq)
		h.until(func() bool { return h.replies[seq] != nil })
		return h.replies[seq]
	}
}

func (h *coordinatorHost) call(req kmsg.Request) wire.Body { return h.send(wire.Request{Body: req})() }
