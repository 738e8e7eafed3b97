package recording

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug" //pawl:allow runtime the stack of a failed assertion, for the trace's text only
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

var (
	// ErrDiffers means that the replayed node's output differs from the recorded output.
	ErrDiffers = errors.New("replay diverged")
	// ErrMalformed means that the input is not a recording, or is from an incompatible
	// build.
	ErrMalformed = errors.New("malformed recording")
)

// Outcome is the result of a replay.
type Outcome struct {
	Head
	Events    int           // number of events replayed
	Decisions int           // number of outputs that matched
	Last      clock.Instant // time of the last event
	States    int           // number of state checksums that matched
	State     uint32        // the last of them
	End       string        // how the process ended, as far as the recording shows
}

// Replay feeds the recorded events to a new node and compares its outputs with the
// recorded ones. The error matches ErrDiffers, ErrCorrupt or ErrMalformed, or comes from
// r. If trace is not nil, it is called with a description of every event and output.
func Replay(r io.Reader, trace func(h Head, at clock.Instant, text string)) (Outcome, error) {
	p := &replayer{trace: trace}
	p.decoder = coder{decoding: true, views: map[storage.LogID]storage.View{}, jobs: &p.pending}
	p.End = "the node was killed or is still running"
	file := blockReader{r: r}
	for {
		items, err := file.next()
		switch {
		case err == io.EOF:
			return p.Outcome, nil
		case err == errTorn:
			p.End += fmt.Sprintf("; its last block, at byte %d, is torn", file.pos)
			return p.Outcome, nil
		case err != nil:
			return p.Outcome, err
		}
		if err := p.replayBlock(items, file.pos == 0); err != nil {
			return p.Outcome, fmt.Errorf("%w (block at byte %d)", err, file.pos)
		}
	}
}

// replayer is the host of a replayed node. It records the node again, as the Recorder's
// writer, and compares the two recordings.
type replayer struct {
	Outcome
	node       *Recorder
	decoder    coder            // reads the recording
	wall       record.Timestamp // of the current event
	pending    pendingJobs      // submitted by the replayed node, and awaiting their recorded results
	rerecorded []byte           // the Recorder's output for the current event
	outputs    []func() string  // descriptions of the current event's outputs
	trace      func(h Head, at clock.Instant, text string)
}

// replayBlock replays the events of one block. A recording's file is a series of checksummed blocks of items, each
// item being an event or an output. The first block starts with the Head.
func (p *replayer) replayBlock(items []byte, first bool) error {
	p.decoder.buf = items
	if first {
		if err := p.readHead(); err != nil {
			return fmt.Errorf("%w: missing header: %w", ErrMalformed, err)
		}
	}
	for len(p.decoder.buf) > 0 {
		if err := p.replayEvent(); err != nil {
			return err
		}
	}
	return nil
}

// readHead decodes the recording's Head.
func (p *replayer) readHead() error {
	var text []byte
	p.decoder.bytes(&text)
	h := &p.Head
	err := json.Unmarshal(text, h)
	if err == nil {
		h.Config.Broker, err = metadata.NewBrokerConfig(h.Broker)
	}
	p.Last = h.Now
	p.wall = h.Wall
	return err
}

// replayEvent replays one event. It decodes the event and passes it to the node, whose Recorder writes the event and
// the node's outputs to p.rerecorded. Both must equal the recorded bytes.
func (p *replayer) replayEvent() error {
	recorded := p.decoder.buf
	k := itemKind(p.decoder.take(1)[0])
	p.decoder.timeDeltas(&p.Last, &p.wall, nil)
	var ev broker.Event = startEvent{}
	if k != kindStart {
		p.decoder.event(k, &ev)
	}
	isFirst := p.node == nil
	if p.decoder.malformed || isFirst != (k == kindStart) { // the first event, and no other, must be the start
		return fmt.Errorf("%w: event %d", ErrMalformed, p.Events)
	}
	p.traceLine(ev.String())
	event := recorded[:len(recorded)-len(p.decoder.buf)] // the bytes that were just decoded

	p.outputs = p.outputs[:0]
	p.handle(ev)
	for _, text := range p.outputs {
		p.traceLine("  " + text())
	}

	got, same := bytes.CutPrefix(p.rerecorded, event)
	if !same {
		return fmt.Errorf("%w: event %d differs when re-encoded: %s", ErrMalformed, p.Events, ev)
	}
	want := leadingOutputs(p.decoder.buf)
	if !bytes.Equal(want, got) {
		return fmt.Errorf("%w: event %d at %v, %s: %s", ErrDiffers, p.Events, time.Duration(p.Last), ev, p.describeDifference(want, got))
	}
	p.count(want)
	p.decoder.buf = p.decoder.buf[len(want):]
	return nil
}

// startEvent is the event that creates the node.
type startEvent struct{ broker.Event }

func (startEvent) String() string { return "start" }

func (p *replayer) traceLine(text string) {
	if p.trace != nil {
		p.trace(p.Head, p.Last, text)
	}
}

// handle creates the node or passes an event to it. It reports a panic as a crash.
func (p *replayer) handle(ev broker.Event) {
	defer func() {
		if v := recover(); v != nil { //pawl:allow recover this is a host: it ends the replay
			p.End = fmt.Sprintf("the node crashed: %v", v)
			text := p.End + "\n" + string(debug.Stack())
			p.outputs = append(p.outputs, func() string { return text })
		}
	}()
	if p.node != nil {
		p.node.Step(ev)
		return
	}
	env := broker.Env{Clock: p, Disk: p, Network: p, Objects: p, Log: p, Stop: p.stop}
	if !p.Alone {
		env.Peers = p
	}
	p.node = newRecorder(p, p.Head, env)
}

// outputSize is the encoded size of an output: its kind and checksum.
const outputSize = 5

// leadingOutputs returns the encoded outputs at the start of b. The kinds from kindJob on are outputs.
// kindCrash has no checksum, and ends them.
func leadingOutputs(b []byte) []byte {
	n := 0
	for n < len(b) && itemKind(b[n]) >= kindJob && itemKind(b[n]) < kindCrash && len(b)-n >= outputSize {
		n += outputSize
	}
	if n < len(b) && itemKind(b[n]) == kindCrash {
		n++
	}
	return b[:n]
}

// count adds an event and its matching outputs to the Outcome.
func (p *replayer) count(outputs []byte) {
	p.Events++
	for ; len(outputs) >= outputSize; outputs = outputs[outputSize:] {
		p.Decisions++
		if itemKind(outputs[0]) == kindState {
			p.States++
			p.State = binary.BigEndian.Uint32(outputs[1:])
		}
	}
}

// describeDifference describes the first output of a step that differs from the recording. want and got must differ.
// Kind 0, which prints as "nothing", stands for an output that one of them lacks.
func (p *replayer) describeDifference(want, got []byte) string {
	firstOutput := func(b []byte) (itemKind, []byte) {
		if len(b) == 0 {
			return 0, nil
		}
		return itemKind(b[0]), b[:min(len(b), outputSize)]
	}
	for i := 0; ; i++ {
		wantKind, wantOutput := firstOutput(want)
		gotKind, gotOutput := firstOutput(got)
		if bytes.Equal(wantOutput, gotOutput) {
			want, got = want[len(wantOutput):], got[len(gotOutput):]
			continue
		}
		text := ""
		if i < len(p.outputs) {
			text = ": " + p.outputs[i]()
		}
		if wantKind == gotKind {
			return fmt.Sprintf("decision %d is a different %v%s", i, wantKind, text)
		}
		return fmt.Sprintf("decision %d was %v, is %v%s", i, wantKind, gotKind, text)
	}
}

// Write receives the items from the node's Recorder.
func (p *replayer) Write(items []byte) (int, error) {
	p.rerecorded = append(p.rerecorded[:0], items...)
	return len(items), nil
}

// Now implements broker.Clock.
func (p *replayer) Now() clock.Instant { return p.Last }

// Wall implements broker.Clock.
func (p *replayer) Wall() record.Timestamp { return p.wall }

// Submit implements broker.Disk.
func (p *replayer) Submit(j job.Job) {
	p.pending.add(j)
	p.outputs = append(p.outputs, func() string { return "job " + j.String() })
}

// Reply implements broker.Network.
func (p *replayer) Reply(to broker.Caller, resp wire.Response) {
	p.outputs = append(p.outputs, func() string {
		return fmt.Sprintf("response conn=%d seq=%d close=%t err=%v %s", to.Conn, int64(to.Seq), resp.Close, resp.Err, formatMessage(resp.Body))
	})
}

// SetPeers implements broker.Peers.
func (p *replayer) SetPeers(peers []wire.Peer) {
	p.outputs = append(p.outputs, func() string { return fmt.Sprintf("peer list %v", peers) })
}

// Call implements broker.Peers.
func (p *replayer) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	p.outputs = append(p.outputs, func() string {
		return fmt.Sprintf("call %d to node %d, key=%d %s", id, to, req.Key(), formatMessage(req))
	})
}

// Log implements broker.Logger.
func (p *replayer) Log(level slog.Level, msg string, attrs ...slog.Attr) {
	p.outputs = append(p.outputs, func() string { return fmt.Sprintf("log %s %s %v", level, msg, attrs) })
}

func (p *replayer) stop(reason error) {
	p.End = "the node shut down cleanly"
	if reason != nil {
		p.End = "the node failed: " + reason.Error()
	}
	p.outputs = append(p.outputs, func() string { return fmt.Sprintf("stop: %v", reason) })
}

// formatMessage formats a request or response for the trace.
func formatMessage(message any) string {
	text, err := json.Marshal(message)
	if err != nil {
		return err.Error()
	}
	return string(text)
}
