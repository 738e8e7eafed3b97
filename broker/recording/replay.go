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
	// ErrDiffers says that the node has decided otherwise than it did when it was
	// recorded.
	ErrDiffers = errors.New("replay diverged")
	// ErrMalformed says that something is no recording, or one of other code.
	ErrMalformed = errors.New("malformed recording")
)

// Outcome is what came of a replay.
type Outcome struct {
	Head
	Events    int           // that were replayed
	Decisions int           // that were the same
	Last      clock.Instant // event
	States    int           // checksums of the state that were the same
	State     uint32        // the last of them
	End       string        // how the process ended, as far as the recording says
}

// Replay has the node of a recording decide everything again, up to where the recording
// ends. Its error matches ErrDiffers, ErrDamaged, ErrMalformed or is the reader's. If tell
// is not nil it is told of every event and decision.
func Replay(r io.Reader, tell func(h Head, at clock.Instant, text string)) (Outcome, error) {
	p := &player{tell: tell}
	p.c = coder{reading: true, views: map[storage.LogID]storage.View{}, jobs: &p.waiting}
	p.End = "the node was killed or is still running"
	for file := (blocks{r: r}); ; {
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
		if err := p.play(items, file.pos == 0); err != nil {
			return p.Outcome, fmt.Errorf("%w (block at byte %d)", err, file.pos)
		}
	}
}

// player is the world of a node that is replayed. What it has of a Recorder is its
// writing: the node is recorded again, and the recordings must be the same.
type player struct {
	Outcome
	node    *Recorder
	c       coder // reads the recording
	wall    record.Timestamp
	waiting waiting
	again   []byte          // what the Recorder has written of this event
	decided []func() string // in words
	tell    func(h Head, at clock.Instant, text string)
}

// play replays the events of a block. Before those of the first there is the Head.
func (p *player) play(items []byte, first bool) error {
	p.c.b = items
	if first {
		if err := p.head(); err != nil {
			return fmt.Errorf("%w: missing header: %w", ErrMalformed, err)
		}
	}
	for len(p.c.b) > 0 {
		if err := p.step(); err != nil {
			return err
		}
	}
	return nil
}

// head reads what a recording begins with.
func (p *player) head() error {
	var text []byte
	p.c.bytes(&text)
	h := &p.Head
	err := json.Unmarshal(text, h)
	if err == nil {
		h.Config.Broker, err = metadata.NewBrokerConfig(h.Broker)
	}
	p.Last, p.wall = h.Now, h.Wall
	return err
}

// step replays one event.
func (p *player) step() error {
	recorded := p.c.b
	k := kind(p.c.take(1)[0])
	p.c.times(&p.Last, &p.wall, nil)
	var ev broker.Event = start{}
	if k != aStart {
		p.c.event(k, &ev)
	}
	if p.c.bad || (k == aStart) != (p.node == nil) {
		return fmt.Errorf("%w: event %d", ErrMalformed, p.Events)
	}
	p.say(ev.String())
	event := recorded[:len(recorded)-len(p.c.b)]
	p.decided = p.decided[:0]
	p.decide(ev)
	for _, text := range p.decided {
		p.say("  " + text())
	}
	is, same := bytes.CutPrefix(p.again, event)
	if !same {
		return fmt.Errorf("%w: event %d differs when re-encoded: %s", ErrMalformed, p.Events, ev)
	}
	was := decisionsIn(p.c.b)
	if !bytes.Equal(was, is) {
		return fmt.Errorf("%w: event %d at %v, %s: %s", ErrDiffers, p.Events, time.Duration(p.Last), ev, p.difference(was, is))
	}
	p.count(was)
	p.c.b = p.c.b[len(was):]
	return nil
}

// start is the event that makes a node.
type start struct{ broker.Event }

func (start) String() string { return "start" }

func (p *player) say(text string) {
	if p.tell != nil {
		p.tell(p.Head, p.Last, text)
	}
}

// decide makes the node, or has it handle an event.
func (p *player) decide(ev broker.Event) {
	defer func() {
		if v := recover(); v != nil { //pawl:allow recover this is a host: it ends the replay
			p.End = fmt.Sprintf("the node crashed: %v", v)
			text := p.End + "\n" + string(debug.Stack())
			p.decided = append(p.decided, func() string { return text })
		}
	}()
	if p.node != nil {
		p.node.Step(ev)
		return
	}
	env := broker.Env{Clock: p, Disk: p, Network: p, Log: p, Stop: p.stop}
	if !p.Alone {
		env.Peers = p
	}
	p.node = newRecorder(p, p.Head, env)
}

// decisionSize is that of a decision's kind and checksum.
const decisionSize = 5

// decisionsIn is the decisions that b begins with.
func decisionsIn(b []byte) []byte {
	n := 0
	for n < len(b) && kind(b[n]) >= submits && kind(b[n]) < crashes && len(b)-n >= decisionSize {
		n += decisionSize
	}
	if n < len(b) && kind(b[n]) == crashes {
		n++
	}
	return b[:n]
}

func (p *player) count(decisions []byte) {
	p.Events++
	for ; len(decisions) >= decisionSize; decisions = decisions[decisionSize:] {
		p.Decisions++
		if kind(decisions[0]) == state {
			p.States++
			p.State = binary.BigEndian.Uint32(decisions[1:])
		}
	}
}

// difference says which of a step's decisions is the first that is not as it was.
func (p *player) difference(was, is []byte) string {
	first := func(b []byte) (kind, []byte) {
		if len(b) == 0 {
			return 0, nil
		}
		return kind(b[0]), b[:min(len(b), decisionSize)]
	}
	for i := 0; ; i++ {
		k, one := first(was)
		l, other := first(is)
		if bytes.Equal(one, other) {
			was, is = was[len(one):], is[len(other):]
			continue
		}
		text := ""
		if i < len(p.decided) {
			text = ": " + p.decided[i]()
		}
		if k == l {
			return fmt.Sprintf("decision %d is a different %v%s", i, k, text)
		}
		return fmt.Sprintf("decision %d was %v, is %v%s", i, k, l, text)
	}
}

// Write takes what the node's Recorder writes.
func (p *player) Write(items []byte) (int, error) {
	p.again = append(p.again[:0], items...)
	return len(items), nil
}

// Now implements broker.Clock.
func (p *player) Now() clock.Instant { return p.Last }

// Wall implements broker.Clock.
func (p *player) Wall() record.Timestamp { return p.wall }

// Submit implements broker.Disk.
func (p *player) Submit(j job.Job) {
	p.waiting.add(j)
	p.decided = append(p.decided, func() string { return "job " + j.String() })
}

// Reply implements broker.Network.
func (p *player) Reply(to broker.Caller, resp wire.Response) {
	p.decided = append(p.decided, func() string {
		return fmt.Sprintf("response conn=%d seq=%d close=%t err=%v %s", to.Conn, int64(to.Seq), resp.Close, resp.Err, content(resp.Body))
	})
}

// SetPeers implements broker.Peers.
func (p *player) SetPeers(peers []wire.Peer) {
	p.decided = append(p.decided, func() string { return fmt.Sprintf("peer list %v", peers) })
}

// Call implements broker.Peers.
func (p *player) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	p.decided = append(p.decided, func() string { return fmt.Sprintf("call %d to node %d, key=%d %s", id, to, req.Key(), content(req)) })
}

// Log implements broker.Logger.
func (p *player) Log(level slog.Level, msg string, attrs ...slog.Attr) {
	p.decided = append(p.decided, func() string { return fmt.Sprintf("log %s %s %v", level, msg, attrs) })
}

func (p *player) stop(reason error) {
	p.End = "the node shut down cleanly"
	if reason != nil {
		p.End = "the node failed: " + reason.Error()
	}
	p.decided = append(p.decided, func() string { return fmt.Sprintf("stop: %v", reason) })
}

// content is what a request or a response says.
func content(message any) string {
	text, err := json.Marshal(message)
	if err != nil {
		return err.Error()
	}
	return string(text)
}
