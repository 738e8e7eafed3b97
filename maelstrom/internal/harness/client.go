package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/maelstrom/internal/checker"
	"github.com/pawlbroker/pawl/maelstrom/internal/protocol"
)

// errUnknown means that a request may have taken effect.
var errUnknown = errors.New("outcome unknown")

// errDefinite means that a request certainly had no effect.
var errDefinite = errors.New("refused")

// client is one Jepsen process: the client that one of the run's workers uses until it crashes or
// is replaced. It has one request in flight at a time.
type client struct {
	run         *run
	name        string
	process     int
	node        string
	inbox       <-chan protocol.Message
	msgID       int
	lastRequest time.Time        // when the latest request was sent
	positions   map[string]int64 // the next offset to poll, by assigned key
}

func (r *run) newClient(process int, node string) *client {
	name := "c" + strconv.Itoa(int(r.clientNumber.Add(1)))
	return &client{run: r, name: name, process: process, node: node,
		inbox: r.net.addClient(name), positions: map[string]int64{}}
}

func (c *client) close() { c.run.net.removeClient(c.name, c.lastRequest) }

// call sends a request and decodes its response, which must be of type want. header must point into
// request, and call sets its message id. An error matches errDefinite or errUnknown, unless the
// request cannot be encoded.
func (c *client) call(request any, header *protocol.Header, want string, response any, timeout time.Duration) error {
	c.msgID++
	header.MsgID = c.msgID
	body, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode %s: %w", header.Type, err)
	}
	c.lastRequest = time.Now()
	c.run.net.send(protocol.Message{Src: c.name, Dest: c.node, Body: body})
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		select {
		case m := <-c.inbox:
			var h protocol.Header
			if err := json.Unmarshal(m.Body, &h); err != nil || h.InReplyTo != c.msgID {
				continue // a late response to an earlier request
			}
			return c.decode(h, m.Body, want, response)
		case <-timer.C:
			return fmt.Errorf("%w: no response", errUnknown)
		case <-c.run.stop:
			return fmt.Errorf("%w: the run has ended", errUnknown)
		}
	}
}

func (c *client) decode(h protocol.Header, body []byte, want string, response any) error {
	if h.Type == protocol.ErrorType {
		var e protocol.ErrorResponse
		if err := protocol.DecodeStrict(body, &e); err != nil {
			return c.reportMalformed(body, err)
		}
		if e.Code.Definite() {
			return fmt.Errorf("%w: code %d: %s", errDefinite, e.Code, e.Text)
		}
		return fmt.Errorf("%w: code %d: %s", errUnknown, e.Code, e.Text)
	}
	if h.Type != want {
		return c.reportMalformed(body, fmt.Errorf("type %s, want %s", h.Type, want))
	}
	if err := protocol.DecodeStrict(body, response); err != nil {
		return c.reportMalformed(body, err)
	}
	return nil
}

// reportMalformed records a response that breaks the schema. The outcome is unknown.
func (c *client) reportMalformed(body []byte, err error) error {
	c.run.mu.Lock()
	defer c.run.mu.Unlock()
	c.run.malformed = append(c.run.malformed, fmt.Sprintf("%s: %v", body, err))
	return fmt.Errorf("%w: malformed response: %v", errUnknown, err)
}

func outcomeOf(err error) checker.Outcome {
	switch {
	case err == nil:
		return checker.OK
	case errors.Is(err, errDefinite):
		return checker.Fail
	}
	return checker.Info
}

// beginOp starts an operation, which endOp adds to the history.
func (c *client) beginOp(kind checker.Kind) checker.Op {
	return checker.Op{Process: c.process, Kind: kind, Invoked: c.run.now()}
}

func (c *client) endOp(op checker.Op, err error) checker.Outcome {
	op.Ended = c.run.now()
	op.Outcome = outcomeOf(err)
	if err != nil {
		op.Error = err.Error()
	}
	c.run.mu.Lock()
	defer c.run.mu.Unlock()
	c.run.history.Ops = append(c.run.history.Ops, op)
	return op.Outcome
}

// send sends the next value of a random key. It tells run.keys the acknowledged offset, which the
// final polls must reach.
func (c *client) send() checker.Outcome {
	op := c.beginOp(checker.Send)
	op.Key, op.Value = c.run.keys.nextWrite()
	var response protocol.SendResponse
	request := protocol.SendRequest{Header: protocol.Header{Type: protocol.Send}, Key: op.Key,
		Msg: strconv.AppendInt(nil, op.Value, 10)}
	err := c.call(&request, &request.Header, protocol.SendOK, &response, c.run.cfg.RPCTimeout)
	if err == nil {
		op.Offset = response.Offset
		c.run.keys.recordAcked(op.Key, op.Offset)
	}
	return c.endOp(op, err)
}

// poll polls the assigned keys and commits any messages returned. The client's position
// advances even if the commit fails.
func (c *client) poll() checker.Outcome {
	op := c.beginOp(checker.Poll)
	op.Asked = maps.Clone(c.positions)
	var response protocol.PollResponse
	request := protocol.PollRequest{Header: protocol.Header{Type: protocol.Poll}, Offsets: op.Asked}
	err := c.call(&request, &request.Header, protocol.PollOK, &response, c.run.cfg.RPCTimeout)
	if err != nil {
		return c.endOp(op, err)
	}
	op.Reads = map[string][]checker.Read{}
	processed := map[string]int64{}
	for key, entries := range response.Msgs {
		for _, e := range entries {
			value, err := strconv.ParseInt(string(e.Msg), 10, 64)
			if err != nil {
				return c.endOp(op, c.reportMalformed(e.Msg, err))
			}
			op.Reads[key] = append(op.Reads[key], checker.Read{Offset: e.Offset, Value: value})
			processed[key] = e.Offset
		}
	}
	for key, last := range processed {
		c.positions[key] = last + 1
	}
	if len(processed) > 0 {
		err = c.commit(processed)
	}
	if err == nil {
		for key, last := range processed {
			c.run.keys.recordPolled(key, last)
		}
	} else {
		op.Reads = nil // reads count only if the whole operation is ok
	}
	return c.endOp(op, err)
}

func (c *client) commit(offsets map[string]int64) error {
	commit := checker.Commit{Offsets: offsets, Invoked: c.run.now()}
	var response protocol.Header
	request := protocol.CommitRequest{Header: protocol.Header{Type: protocol.Commit}, Offsets: offsets}
	err := c.call(&request, &request.Header, protocol.CommitOK, &response, c.run.cfg.RPCTimeout)
	commit.Ended = c.run.now()
	commit.OK = err == nil
	c.run.mu.Lock()
	defer c.run.mu.Unlock()
	c.run.history.Commits = append(c.run.history.Commits, commit)
	return err
}

// list requests committed offsets and records the response.
func (c *client) list(keys []string) error {
	list := checker.List{Keys: keys, Invoked: c.run.now()}
	var response protocol.ListResponse
	request := protocol.ListRequest{Header: protocol.Header{Type: protocol.List}, Keys: keys}
	if err := c.call(&request, &request.Header, protocol.ListOK, &response, c.run.cfg.RPCTimeout); err != nil {
		return err
	}
	list.Ended = c.run.now()
	list.Offsets = response.Offsets
	c.run.mu.Lock()
	defer c.run.mu.Unlock()
	c.run.history.Lists = append(c.run.history.Lists, list)
	return nil
}

// assign lists the committed offsets of keys, for the checker only, and then switches to those
// keys. Keys that the client already had keep their positions, and new ones start at offset 0, as
// in Maelstrom's client. It changes nothing on the nodes, so every failure is definite.
func (c *client) assign(keys []string) checker.Outcome {
	op := c.beginOp(checker.Assign)
	op.Keys = keys
	err := c.list(keys)
	if err == nil {
		next := map[string]int64{}
		for _, key := range keys {
			next[key] = c.positions[key]
		}
		c.positions = next
	} else if !errors.Is(err, errDefinite) {
		err = fmt.Errorf("%w: %v", errDefinite, err)
	}
	return c.endOp(op, err)
}

// rewind assigns keys at offset 0 without sending a request.
func (c *client) rewind(keys []string) {
	op := c.beginOp(checker.Assign)
	op.Keys = slices.Clone(keys)
	c.positions = map[string]int64{}
	for _, key := range keys {
		c.positions[key] = 0
	}
	c.endOp(op, nil)
}

// crash records a client crash and closes the client.
func (c *client) crash() {
	c.endOp(c.beginOp(checker.Crash), errUnknown)
	c.close()
}
