// Package maelstrom runs a broker under Maelstrom's kafka workload, with JSON
// lines on standard input and output in place of sockets. Maelstrom is Jepsen's
// test harness for distributed systems. Its clients send messages to keys, poll
// them, and commit offsets; each key is stored as a topic with one partition.
//
// The nodes form one cluster over Maelstrom's network (package mesh), so they are
// subject to its latency and partitions. Each node forwards its clients' requests
// to the partition leader. Package harness runs nodes without a JVM.
package maelstrom

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"
	"time"

	jepsen "github.com/jepsen-io/maelstrom/demo/go"

	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
	"github.com/pawlbroker/pawl/maelstrom/internal/protocol"
)

// This file is the node's main loop. Maelstrom's Go library normally reads the input and calls a handler for
// each request, but it cannot read long lines or drop late responses. So server.read reads the input first,
// and routes each line:
//
//   - A message from another node goes to the broker's network.
//   - A client request goes through a pipe to the library, which calls server.init or server.handle. If the
//     line is too long for the library, read calls handle itself.
//
// handle executes the request through the service, which translates it to Kafka requests. All output goes
// through the outbox, a queue that drops a response once its deadline has passed.

const (
	// requestTimeout limits the work on a request, from the earliest time at which it may
	// have been sent.
	requestTimeout = 4 * time.Second
	// replyDeadline is the age of a request after which its response is dropped.
	// Maelstrom's clients leave after 5 seconds, and Maelstrom ignores all further output
	// of a node that writes to a client that has left.
	replyDeadline = 4500 * time.Millisecond
	// startupTimeout limits the wait for the cluster in init. Maelstrom aborts the test after 10 seconds.
	startupTimeout = 7 * time.Second
)

// maxLineBytes is the longest line that Maelstrom's library reads, in bytes.
const maxLineBytes = bufio.MaxScanTokenSize - 1

// server runs one Maelstrom node.
type server struct {
	cfg    Config
	acks   int16 // of Produce requests; acksAll unless a test injects a bug
	logger *slog.Logger
	node   *jepsen.Node // Maelstrom's Go library
	out    *outbox
	pauses pauseDetector // estimates how long a request waited while the process was suspended
	failed chan error    // receives a failure of the broker or of standard output
	stop   chan struct{} // closed when serve returns

	mu    sync.Mutex
	state *nodeState // nil before init

	ctx       context.Context // parent of all request contexts
	oversized sync.WaitGroup  // handlers of requests longer than maxLineBytes
}

// nodeState holds what the init message creates.
type nodeState struct {
	cluster cluster
	broker  *instance
	service *service
}

// Serve runs a node until in reaches EOF. It returns an error if the node cannot continue;
// the process should then exit with a non-zero status.
func Serve(cfg Config, in io.Reader, out io.Writer, logger *slog.Logger) error {
	return serve(cfg, acksAll, in, out, logger)
}

// serve implements Serve. acks is the setting of its Produce requests.
func serve(cfg Config, acks int16, in io.Reader, out io.Writer, logger *slog.Logger) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	// failed has room for each of its three senders: the outbox, init and the broker.
	s := &server{cfg: cfg, acks: acks, logger: logger, node: jepsen.NewNode(), failed: make(chan error, 3), stop: make(chan struct{}), ctx: ctx}
	s.out = newOutbox(out, func(err error) { s.failed <- err })
	go s.pauses.run(s.stop)
	defer close(s.stop)

	libraryIn, toLibrary := io.Pipe()
	s.node.Stdin, s.node.Stdout = libraryIn, s.out
	s.node.Handle(protocol.Init, s.init)
	for kind, execute := range handlers {
		s.node.Handle(kind, func(m jepsen.Message) error { return s.handle(m, execute) })
	}
	results := make(chan error, 2)
	go func() { results <- s.node.Run() }()
	go func() {
		results <- s.read(in, toLibrary)
		cancel() // the library waits for its handlers
		toLibrary.Close()
	}()
	select {
	case err := <-results:
		// Wait for the other of the two goroutines, then stop the broker and flush the output.
		otherErr := <-results
		stopErr := s.stopBroker()
		s.oversized.Wait()
		s.out.close()
		return errors.Join(err, otherErr, stopErr)
	case err := <-s.failed:
		libraryIn.Close()
		s.stopBroker()
		return err
	}
}

// stopBroker stops the broker if it was started.
func (s *server) stopBroker() error {
	if state := s.currentState(); state != nil {
		return state.broker.close()
	}
	return nil
}

// currentState returns the node's state, or nil before init.
func (s *server) currentState() *nodeState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// maxMessageBytes is the longest line of the input.
const maxMessageBytes = 64 << 20

// read dispatches input lines until EOF. It drops the requests that were sent before the init message, because
// their clients may have left. A restarted node can receive those both before and after that message.
func (s *server) read(in io.Reader, library io.Writer) error {
	limited := &io.LimitedReader{R: in}
	r := bufio.NewReader(limited)
	var initID int64
	for {
		limited.N = maxMessageBytes - int64(r.Buffered())
		line, err := r.ReadBytes('\n')
		switch {
		case errors.Is(err, io.EOF) && limited.N == 0:
			return fmt.Errorf("a message is longer than %d MiB", maxMessageBytes>>20)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		var envelope struct {
			jepsen.Message
			ID int64 `json:"id"` // Maelstrom numbers all messages in the order in which they are sent
		}
		var header protocol.Header
		if err := json.Unmarshal(line, &envelope); err != nil {
			return fmt.Errorf("malformed message: %w", err)
		}
		m := envelope.Message
		if err := json.Unmarshal(m.Body, &header); err != nil {
			return fmt.Errorf("malformed message body: %w", err)
		}
		state := s.currentState()
		if state == nil && header.Type == protocol.Init {
			initID = envelope.ID
		}
		execute := handlers[header.Type]
		switch {
		case state == nil && header.Type != protocol.Init, header.InReplyTo > 0: // drop responses, and requests before init
		case state != nil && header.Type == protocol.Init:
			s.replyError(m, protocol.Abort, errors.New("the node is already initialized"))
		case header.Type == mesh.Type:
			var batch peerBatch
			if err := json.Unmarshal(m.Body, &batch); err != nil {
				s.logger.Error("invalid peer message", slog.String("address", m.Src), slog.Any("err", err))
				continue
			}
			for _, message := range batch.Messages {
				state.broker.receive(m.Src, message)
			}
		case envelope.ID < initID: // sent while the node was down
		case execute == nil && header.Type != protocol.Init:
			s.replyError(m, protocol.NotSupported, fmt.Errorf("unknown request type %q", header.Type))
		case len(line) > maxLineBytes && header.Type == protocol.Init:
			return fmt.Errorf("the init message has %d bytes, and the limit is %d", len(line), maxLineBytes)
		// The library cannot read such a line, so call the handler directly.
		case len(line) > maxLineBytes:
			s.oversized.Go(func() { _ = s.handle(m, execute) })
		default:
			if _, err := library.Write(line); err != nil {
				return nil // the library has stopped
			}
		}
	}
}

// init starts the broker and responds once the cluster serves, because Maelstrom starts its clients and
// partitions when all nodes have responded. After startupTimeout it responds anyway: a restarted node may be
// without a quorum for long.
func (s *server) init(jepsen.Message) error {
	ctx, cancel := context.WithTimeout(s.ctx, startupTimeout)
	defer cancel()
	c, err := newCluster(s.node.ID(), s.node.NodeIDs())
	c.latencyAllowance = allowancePerLatency * s.cfg.Latency // extends the timeouts on a slow network
	c.commit = s.cfg.Commit
	var broker *instance
	if err == nil {
		broker, err = startInstance(s.cfg, c, newBatcher(s.peerSender(c.self.name)).add, s.logger)
	}
	if err != nil {
		s.failed <- err
		return jepsen.NewRPCError(jepsen.Crash, err.Error())
	}
	s.mu.Lock()
	s.state = &nodeState{c, broker, newService(broker.requester, c, s.acks)}
	s.mu.Unlock()
	go func() {
		if err := broker.wait(); err != nil {
			s.failed <- fmt.Errorf("broker: %w", err)
		}
	}()
	if err := s.currentState().service.awaitReady(ctx); err != nil && s.ctx.Err() == nil {
		s.logger.Warn("responding to init before the cluster is ready", slog.Any("err", err))
	}
	return nil
}

// peerSender returns the function with which node from sends messages to other nodes.
func (s *server) peerSender(from string) func(to string, b peerBatch) {
	return func(to string, b peerBatch) {
		body, err := json.Marshal(b)
		if err == nil {
			err = s.out.put(jepsen.Message{Src: from, Dest: to, Body: body}, time.Time{})
		}
		if err != nil {
			s.logger.Error("failed to send peer message", slog.String("address", to), slog.Any("err", err))
		}
	}
}

func (s *server) replyError(m jepsen.Message, code protocol.Code, cause error) {
	s.reply(m, time.Now().Add(replyDeadline), protocol.ErrorResponse{Header: protocol.Header{Type: protocol.ErrorType}, Code: code, Text: cause.Error()})
}

// reply queues a response, which is dropped unless it is written by the deadline. The
// library's Reply has no deadline.
func (s *server) reply(m jepsen.Message, deadline time.Time, response any) {
	body, err := encodeReply(m, response)
	if err == nil {
		err = s.out.put(jepsen.Message{Src: m.Dest, Dest: m.Src, Body: body}, deadline)
	}
	if err != nil {
		s.logger.Error("failed to send response", slog.String("address", m.Src), slog.Any("err", err))
	}
}

// encodeReply encodes a response with the request's id as in_reply_to.
func encodeReply(m jepsen.Message, response any) (json.RawMessage, error) {
	var header protocol.Header
	if err := json.Unmarshal(m.Body, &header); err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(response)
	if err != nil {
		return nil, err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(encoded, &fields); err != nil {
		return nil, err
	}
	fields["in_reply_to"] = strconv.AppendInt(nil, int64(header.MsgID), 10)
	return json.Marshal(fields)
}

// handler executes one request. errorCode maps its error to Maelstrom's code.
type handler func(ctx context.Context, s *service, body json.RawMessage) (any, error)

// handlers maps each request type to its handler.
var handlers = map[string]handler{protocol.Send: handleSend, protocol.Poll: handlePoll, protocol.Commit: handleCommit, protocol.List: handleList}

// handle executes a request and responds, unless the response would be late. It always returns nil,
// because the library would answer an error with a response that has no deadline.
func (s *server) handle(m jepsen.Message, execute handler) error {
	// If the process was just suspended, the request counts as having arrived before that.
	arrived := s.pauses.earliestArrival(time.Now())
	ctx, cancel := context.WithDeadline(s.ctx, arrived.Add(requestTimeout))
	defer cancel()
	if ctx.Err() != nil {
		return nil // the client has given up
	}
	response, err := execute(ctx, s.currentState().service, m.Body)
	if s.ctx.Err() != nil {
		return nil // the node is shutting down
	}
	if err != nil {
		response = protocol.ErrorResponse{Header: protocol.Header{Type: protocol.ErrorType}, Code: errorCode(err), Text: err.Error()}
	}
	s.reply(m, arrived.Add(replyDeadline), response)
	return nil
}

// errorCode returns Maelstrom's code for an error. Crash tells Maelstrom that the request may have taken effect. The
// other codes promise that it had none.
func errorCode(err error) protocol.Code {
	var malformed *malformedError
	switch {
	case errors.As(err, &malformed):
		return protocol.MalformedRequest
	case errors.Is(err, errUnknown):
		return protocol.Crash
	case errors.Is(err, errUnavailable):
		return protocol.TemporarilyUnavailable
	case errors.Is(err, errRejected):
		return protocol.Abort
	}
	return protocol.Crash
}

type malformedError struct{ err error }

func (e *malformedError) Error() string { return "malformed request: " + e.err.Error() }

func decodeRequest(body json.RawMessage, into any) error {
	if err := json.Unmarshal(body, into); err != nil {
		return &malformedError{err}
	}
	return nil
}

func handleSend(ctx context.Context, s *service, body json.RawMessage) (any, error) {
	var req protocol.SendRequest
	if err := decodeRequest(body, &req); err != nil {
		return nil, err
	}
	offset, err := s.send(ctx, req.Key, req.Msg)
	return protocol.SendResponse{Header: protocol.Header{Type: protocol.SendOK}, Offset: offset}, err
}

func handlePoll(ctx context.Context, s *service, body json.RawMessage) (any, error) {
	var req protocol.PollRequest
	if err := decodeRequest(body, &req); err != nil {
		return nil, err
	}
	msgs, err := s.poll(ctx, req.Offsets)
	return protocol.PollResponse{Header: protocol.Header{Type: protocol.PollOK}, Msgs: msgs}, err
}

func handleCommit(ctx context.Context, s *service, body json.RawMessage) (any, error) {
	var req protocol.CommitRequest
	if err := decodeRequest(body, &req); err != nil {
		return nil, err
	}
	err := s.commit(ctx, req.Offsets)
	return protocol.Header{Type: protocol.CommitOK}, err
}

func handleList(ctx context.Context, s *service, body json.RawMessage) (any, error) {
	var req protocol.ListRequest
	if err := decodeRequest(body, &req); err != nil {
		return nil, err
	}
	offsets, err := s.listCommitted(ctx, req.Keys)
	return protocol.ListResponse{Header: protocol.Header{Type: protocol.ListOK}, Offsets: offsets}, err
}
