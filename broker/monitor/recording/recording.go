// Package recording is the flight recorder: it records a node's events and replays them
// offline.
//
// A node is a deterministic function of its configuration, seed and events
// (broker/DESIGN.md). A recording holds these inputs and a checksum of each output.
// Replay reproduces the outputs or reports the first step that diverges.
//
// An event is one input of the node, such as a request, a timer or the result of a disk job, and a step is
// the handling of one event. An output, also called a decision, is anything that the node does in a step: it
// submits a job, responds, calls another node, logs a line or stops. To code a value is to encode it when
// recording and to decode it when replaying; one function does both (see coder).
//
// # Format
//
// A recording is a sequence of items, starting with the Head. An event has a kind, the monotonic and wall time since
// the previous event, and its content. The node's outputs follow it, each as a kind and a checksum.
//
// The result of a disk job may contain a view, which is a snapshot of a log. Only its in-memory part is stored,
// usually as the difference from the log's previous view (storage.View.AppendOutline). Only the headers of record
// batches are stored, since the node reads nothing else. The exception is the records that a coordinator loads from
// its internal topic, which are stored in full. SCRAM credentials are replaced by zeros.
//
// A checksum of the node's state is written at the start, periodically and at the end.
// It detects a divergence before that affects an output.
package recording

import (
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"runtime/debug" //pawl:allow runtime what the program was built from is the same in every run of it

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// itemKind is the type of an item in a recording.
type itemKind uint8

const (
	kindStart itemKind = 1 + iota // the node is created
	kindRequest
	kindResult
	kindWake
	kindConnClosed
	kindPeerReply
	kindPeerDown
	kindReadFailed
	kindShutdown
	kindObjectResult

	// The node's outputs, which follow their event. Each has a checksum.
	kindJob
	kindResponse
	kindCall
	kindPeers
	kindObjectTask
	kindLog
	kindStop
	kindState
	kindCrash // has no checksum
)

func (k itemKind) String() string {
	names := [...]string{
		0:                "nothing",
		kindStart:        "start",
		kindRequest:      "request",
		kindResult:       "result",
		kindWake:         "wake",
		kindConnClosed:   "closed connection",
		kindPeerReply:    "reply",
		kindPeerDown:     "node down",
		kindReadFailed:   "failed read",
		kindShutdown:     "shutdown",
		kindObjectResult: "object result",
		kindJob:          "job",
		kindResponse:     "response",
		kindCall:         "call",
		kindPeers:        "peer list",
		kindObjectTask:   "object task",
		kindLog:          "log line",
		kindStop:         "stop",
		kindState:        "state",
		kindCrash:        "crash",
	}
	return names[min(k, kindCrash)]
}

// Head is the first item of a recording.
type Head struct {
	Code   string // the build that made the recording; see BuildID
	Config broker.Config
	Broker []metadata.Config // the explicitly set values of Config.Broker
	Seed   [2]uint64
	Alone  bool             // the node has no peers
	Now    clock.Instant    // monotonic time of the node's creation
	Wall   record.Timestamp // wall time of the node's creation
}

// BuildID identifies this build, as far as the build information allows. A recording is only
// guaranteed to replay on the same build.
func BuildID() string {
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

// The number of events between two checksums of the state grows with the cluster's partitions. This keeps the
// cost per event negligible.
const (
	minEventsPerStateChecksum          = 1000
	eventsPerStateChecksumPerPartition = 100
)

// Recorder wraps a node and records its events and outputs.
type Recorder struct {
	*broker.Node
	env        broker.Env
	w          io.Writer
	eventCoder coder // encodes the current event and its outputs
	// The times of the previous event.
	now  clock.Instant
	wall record.Timestamp

	outputCoder         coder      // encodes an output for its checksum
	frame               wire.Frame // encodes a Fetch response for its checksum
	eventsUntilChecksum int        // events until the next checksum of the state
	stopped             bool       // the node has stopped
	failed              bool       // recording has ended after a write error
}

// New is like broker.New, but records the node's events and outputs to w. Each write
// consists of whole items, and must not block. Recording ends at the first write error.
func New(w io.Writer, cfg broker.Config, env broker.Env) *Recorder {
	h := Head{
		Code: BuildID(), Config: redactConfig(cfg), Seed: [2]uint64{env.Rand.Uint64(), env.Rand.Uint64()}, Alone: env.Peers == nil,
		Now: env.Clock.Now(), Wall: env.Clock.Wall(),
	}
	for _, d := range metadata.BrokerConfigs() {
		if value, ok := cfg.Broker.StaticValue(d.Name); ok && !d.Sensitive {
			h.Broker = append(h.Broker, metadata.Config{Name: d.Name, Value: value})
		}
	}
	if cfg.Broker.Text(delegation.KeyConfig) != "" { // a replay must know that tokens are enabled
		h.Broker = append(h.Broker, metadata.Config{Name: delegation.KeyConfig, Value: "[hidden]"})
	}
	text, err := json.Marshal(h)
	assert.That(err == nil, "recording: config cannot be encoded as JSON")
	c := coder{}
	c.bytes(&text)
	w.Write(c.buf)
	h.Config = cfg // the node needs the credentials that the recorded Head omits
	return newRecorder(w, h, env)
}

// newRecorder creates the node that h describes, and records its start.
func newRecorder(w io.Writer, h Head, env broker.Env) *Recorder {
	r := &Recorder{env: env, w: w, now: h.Now, wall: h.Wall}
	r.eventCoder.views = map[storage.LogID]storage.View{}
	env.Rand = rand.New(rand.NewPCG(h.Seed[0], h.Seed[1]))
	// The node's outputs pass through recordingEnv, which records each and forwards it to the real Env, r.env.
	env.Disk = recordingEnv{r}
	env.Network = recordingEnv{r}
	env.Objects = recordingEnv{r}
	env.Log = recordingEnv{r}
	env.Stop = r.stop
	if !h.Alone {
		env.Peers = recordingEnv{r}
	}
	r.step(kindStart, nil, func() { r.Node = broker.New(h.Config, env) })
	return r
}

// Step records an event and passes it to the node.
func (r *Recorder) Step(ev broker.Event) {
	r.step(kindOf(ev), ev, func() { r.Node.Step(ev) })
}

// step records an event, calls handle, and records the outputs. The event is encoded first, because the node
// may modify it. The outputs are added to it while handle runs, and everything is written at once
// afterwards.
func (r *Recorder) step(k itemKind, ev broker.Event, handle func()) {
	if r.failed {
		handle()
		return
	}
	r.eventCoder.buf = append(r.eventCoder.buf[:0], byte(k))
	r.eventCoder.timeDeltas(&r.now, &r.wall, r.env.Clock)
	if k != kindStart {
		r.eventCoder.event(k, &ev)
	}
	// The write is deferred so that it also happens if the node panics. The step then ends with kindCrash.
	returned := false
	defer func() {
		if !returned {
			r.eventCoder.buf = append(r.eventCoder.buf, byte(kindCrash))
		}
		_, err := r.w.Write(r.eventCoder.buf)
		r.failed = err != nil
	}()
	handle()
	// Checksum the state when the countdown ends, and once the node has stopped.
	r.eventsUntilChecksum--
	if r.eventsUntilChecksum <= 0 || r.stopped {
		r.eventsUntilChecksum = max(minEventsPerStateChecksum, eventsPerStateChecksumPerPartition*r.Image().PartitionCount())
		r.appendOutput(kindState, stateChecksum(r.Node))
	}
	returned = true
}

// timeDeltas encodes or decodes the time since the previous event, and advances now and wall. source is used only
// when encoding.
func (c *coder) timeDeltas(now *clock.Instant, wall *record.Timestamp, source broker.Clock) {
	var elapsed clock.Instant
	var wallElapsed record.Timestamp
	if !c.decoding {
		elapsed = source.Now() - *now
		wallElapsed = source.Wall() - *wall
	}
	number(c, &elapsed)
	number(c, &wallElapsed)
	*now += elapsed
	*wall += wallElapsed
}

// appendOutput records the kind and checksum of one output.
func (r *Recorder) appendOutput(k itemKind, sum uint32) {
	if r.failed {
		return
	}
	r.eventCoder.buf = append(r.eventCoder.buf, byte(k))
	r.eventCoder.buf = binary.BigEndian.AppendUint32(r.eventCoder.buf, sum)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)
