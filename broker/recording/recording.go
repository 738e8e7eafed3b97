// Package recording is the flight recorder: it records a node's events and replays them
// offline.
//
// A node is a deterministic function of its configuration, seed and events
// (broker/DESIGN.md). A recording holds these inputs and a checksum of each output.
// Replay reproduces the outputs or reports the first step that diverges.
//
// # Format
//
// A recording is a sequence of items, starting with the Head. An event has a kind, the
// monotonic and wall time since the previous event, and its content. The node's outputs
// follow it, each as a kind and a checksum. A log view is stored as an outline
// (storage.View.AppendOutline), usually two numbers. Only the headers of record batches
// are stored, since the node reads nothing else. The exception is the records that a
// coordinator loads from its internal topic, which are stored in full. SCRAM
// credentials are replaced by zeros.
//
// A checksum of the node's state is written at the start, periodically and at the end.
// It detects a divergence before that affects an output.
package recording

import (
	"encoding/json"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"runtime/debug" //pawl:allow runtime what the program was built from is the same in every run of it

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// kind is the type of an item in a recording.
type kind uint8

const (
	kindStart kind = 1 + iota // the node is created
	kindRequest
	kindResult
	kindWake
	kindConnClosed
	kindPeerReply
	kindPeerDown
	kindReadFailed
	kindShutdown

	// The node's outputs, which follow their event. Each has a checksum.
	kindJob
	kindResponse
	kindCall
	kindPeers
	kindLog
	kindStop
	kindState
	kindCrash // has no checksum
)

func (k kind) String() string {
	return [...]string{"nothing", "start", "request", "result", "wake", "closed connection", "reply", "node down", "failed read", "shutdown",
		"job", "response", "call", "peer list", "log line", "stop", "state", "crash"}[min(k, kindCrash)]
}

// Head is the first item of a recording.
type Head struct {
	Code   string // the build that made the recording; see Code
	Config broker.Config
	Broker []metadata.Config // the explicitly set values of Config.Broker
	Seed   [2]uint64
	Alone  bool             // the node has no peers
	Now    clock.Instant    // monotonic time of the node's creation
	Wall   record.Timestamp // wall time of the node's creation
}

// Code identifies this build, as far as the build information allows. A recording is only
// guaranteed to replay on the same build.
func Code() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	code := info.GoVersion
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			code += " " + s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			code += " (modified)"
		}
	}
	return code
}

// The state is checksummed every stateEvery events, or every stateEveryPartition events
// per partition of the cluster if that is more. This keeps the cost per event negligible.
const (
	stateEvery          = 1000
	stateEveryPartition = 100
)

// Recorder wraps a node and records its events and outputs.
type Recorder struct {
	*broker.Node
	env broker.Env
	w   io.Writer
	c   coder // encodes the current event and its outputs
	// The times of the previous event.
	now  clock.Instant
	wall record.Timestamp

	sum     coder      // encodes an output for its checksum
	frame   wire.Frame // encodes a Fetch response for its checksum
	left    int        // events until the next checksum of the state
	stopped bool       // the node has stopped
	failed  bool       // recording has ended after a write error
}

// New is like broker.New, but records the node's events and outputs to w. Each write
// consists of whole items, and must not block. Recording ends at the first write error.
func New(w io.Writer, cfg broker.Config, env broker.Env) *Recorder {
	h := Head{
		Code: Code(), Config: redactConfig(cfg), Seed: [2]uint64{env.Rand.Uint64(), env.Rand.Uint64()}, Alone: env.Peers == nil,
		Now: env.Clock.Now(), Wall: env.Clock.Wall(),
	}
	for _, d := range metadata.BrokerConfigs() {
		if value, ok := cfg.Broker.Given(d.Name); ok && !d.Sensitive {
			h.Broker = append(h.Broker, metadata.Config{Name: d.Name, Value: value})
		}
	}
	text, err := json.Marshal(h)
	assert.That(err == nil, "recording: config cannot be encoded as JSON")
	c := coder{}
	c.bytes(&text)
	w.Write(c.b)
	h.Config = cfg
	return newRecorder(w, h, env)
}

// newRecorder creates the node that h describes, and records its start.
func newRecorder(w io.Writer, h Head, env broker.Env) *Recorder {
	r := &Recorder{env: env, w: w, now: h.Now, wall: h.Wall}
	r.c.views = map[storage.LogID]storage.View{}
	env.Rand = rand.New(rand.NewPCG(h.Seed[0], h.Seed[1]))
	// The node's outputs pass through tap, which records each and forwards it to the real Env, r.env.
	env.Disk, env.Network, env.Log, env.Stop = tap{r}, tap{r}, tap{r}, r.stop
	if !h.Alone {
		env.Peers = tap{r}
	}
	r.step(kindStart, nil, func() { r.Node = broker.New(h.Config, env) })
	return r
}

// Step records an event and passes it to the node.
func (r *Recorder) Step(ev broker.Event) {
	r.step(kindOf(ev), ev, func() { r.Node.Step(ev) })
}

// step records an event, calls handle, and records the outputs. The event is encoded first, because the node
// may modify it. The outputs are added to r.c while handle runs, and everything is written at once
// afterwards.
func (r *Recorder) step(k kind, ev broker.Event, handle func()) {
	if r.failed {
		handle()
		return
	}
	r.c.b = append(r.c.b[:0], byte(k))
	r.c.times(&r.now, &r.wall, r.env.Clock)
	if k != kindStart {
		r.c.event(k, &ev)
	}
	// The write is deferred so that it also happens if the node panics. The step then ends with kindCrash.
	done := false
	defer func() {
		if !done {
			r.c.b = append(r.c.b, byte(kindCrash))
		}
		_, err := r.w.Write(r.c.b)
		r.failed = err != nil
	}()
	handle()
	// Checksum the state when the countdown ends, and once the node has stopped.
	if r.left--; r.left <= 0 || r.stopped {
		r.left = max(stateEvery, stateEveryPartition*r.Image().PartitionCount())
		r.appendOutput(kindState, stateOf(r.Node))
	}
	done = true
}

// times encodes or decodes the time since the previous event, and advances now and wall. at is used only when
// encoding.
func (c *coder) times(now *clock.Instant, wall *record.Timestamp, at broker.Clock) {
	var later clock.Instant
	var wallLater record.Timestamp
	if !c.reading {
		later, wallLater = at.Now()-*now, at.Wall()-*wall
	}
	number(c, &later)
	number(c, &wallLater)
	*now += later
	*wall += wallLater
}

// appendOutput records the kind and checksum of one output.
func (r *Recorder) appendOutput(k kind, sum uint32) {
	if r.failed {
		return
	}
	r.c.b = append(r.c.b, byte(k), byte(sum>>24), byte(sum>>16), byte(sum>>8), byte(sum))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)
