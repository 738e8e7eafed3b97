package broker

import (
	"fmt"
	"log/slog"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Env is a node's only access to the outside. The host supplies it: goroutines, sockets and
// files in production, a seeded simulation in tests.
//
// No method blocks or calls back into the node. Results arrive later, as events.
type Env struct {
	// Clock gives the time of the current event.
	Clock Clock
	// Disk runs the jobs of all data directories.
	Disk Disk
	// Network sends the responses to clients and to other nodes.
	Network Network
	// Peers sends requests to other nodes. It is nil for a single node without a peer listener.
	Peers Peers
	// Objects runs tasks on the object store. It may be nil unless pawl.remote.url is set.
	Objects Objects
	// Rand is the node's source of randomness: a PCG generator, which the operating system seeds in production.
	Rand *rand.Rand
	// Log receives the lines of the operator's log.
	Log Logger
	// Applied, unless it is nil, is called with each metadata delta in order, before the node
	// acts on it.
	Applied func(metadata.Delta)
	// JobHeld, unless it is nil, is called with a job of the queue job.Logs that waits for a late checkpoint. The node
	// already acts as if it had submitted the job, and passes it to Disk before any later job of that queue.
	JobHeld func(job.Job)
	// Monitored, unless it is nil, receives the monitor's history and notifications.
	Monitored func(*health.Output)
	// LinkCall, unless it is nil, starts an operation of the host's link engine, which returns the result in a request.
	LinkCall func(linkwire.Call)
	// SetLogLevel, unless it is nil, is called when a client changes the level of the
	// broker logger. The level is a Log4j name, such as DEBUG.
	SetLogLevel func(level string)
	// Working, unless it is nil, is told the kind of work that the current step does next, so that the host can name the
	// cause of a slow step. The empty kind is the handling of the event itself.
	Working func(kind string)
	// Stop is called when the node has stopped. The host must not call Step afterwards. The
	// reason is nil after a requested shutdown.
	Stop func(reason error)
}

// Clock gives the time of the current event. It does not advance during a Step.
type Clock interface {
	Now() clock.Instant     // monotonic
	Wall() record.Timestamp // may jump either way
}

// Disk runs jobs.
type Disk interface {
	// Submit queues a job, whose result arrives as a JobDone event. The results of one I/O
	// queue (job.QueueKind) arrive in submission order, except for those of job.Reads.
	Submit(job.Job)
}

// Objects runs tasks on the object store.
type Objects interface {
	// Start runs a task, whose result arrives as an ObjectDone event. Results arrive in any order. The node
	// limits the running tasks, so the host must not queue them.
	Start(objstore.TaskID, objstore.Task)
}

// Network sends responses.
type Network interface {
	// Reply sends the response to a request. The host sends the responses of a connection in
	// request order, and drops them if the connection is closed.
	Reply(Caller, wire.Response)
}

// Releaser is a Network that limits the memory of requests.
type Releaser interface {
	// Release says that the node has stored the batches of a Produce, and keeps no
	// reference to its bytes while it waits for followers. It is called at most once,
	// and before Reply.
	Release(Caller)
}

// Peers sends requests to other nodes. Requests from other nodes arrive as Request events with
// Peer set, and their responses go through the Network.
type Peers interface {
	// SetPeers replaces the set of known nodes and their addresses. The host closes its
	// connections to all other nodes.
	SetPeers([]wire.Peer)
	// Call sends a request. Exactly one PeerReply follows, unless the request is one-way. A
	// one-way request gets no PeerReply and may be lost. If the host sets wire.Fetched.MayStream, a Fetch
	// may also get partial responses before its last one, both here and in Network.Reply.
	Call(to metadata.NodeID, id CallID, req kmsg.Request)
}

// CallID identifies a call to another node. A Node never reuses one, except that all one-way
// requests have id 0.
type CallID uint64

// Logger writes to the operator's log. Messages are constant; values go in attributes.
type Logger interface {
	Log(level slog.Level, msg string, attrs ...slog.Attr)
}

// Event is an input of Node.Step. Only the types in this package implement it.
type Event interface {
	event()
	fmt.Stringer
}

// Caller identifies one request on one connection.
type Caller = wire.Caller

type (
	// Request is a decoded request from a client or another node.
	Request struct {
		// Caller identifies the request in Network.Reply.
		Caller Caller
		wire.Request
		// Host and Port are the address at which the client reached this node. The node
		// advertises them if Config.Port is 0.
		Host string
		Port int32
	}
	// JobDone is the result of a disk job.
	JobDone struct{ job.Result }
	// ObjectDone is the result of an object store task.
	ObjectDone struct{ objstore.Result }
	// Wake signals that the deadline from NextWake has passed.
	Wake struct{}
	// Shutdown starts a controlled shutdown: the node completes the work in flight, syncs,
	// writes the clean-shutdown marker and stops.
	Shutdown struct{}
	// ConnClosed reports a closed client connection, whose delayed requests can be dropped.
	ConnClosed struct{ Conn uint64 }
	// PeerReply is the result of Peers.Call.
	PeerReply struct {
		// From is the node that was called.
		From metadata.NodeID
		// Call is the id that was passed to Peers.Call.
		Call CallID
		// Response is a *wire.Fetched for a Fetch, and otherwise a kmsg.Response. It is nil if the call failed.
		Response any
		// Err matches wire.ErrPeerGone if the call failed, and is otherwise nil.
		Err error
	}
	// PeerDown reports that a connection to another node was refused or reset, as happens when
	// its process exits. It is only a hint, and a timeout never causes it.
	PeerDown struct{ Peer metadata.NodeID }
	// ReadFailed reports that the host could not read a log region while sending a response.
	// The host has closed that connection.
	ReadFailed struct{ *storage.RegionError }
)

func (Request) event()    {}
func (JobDone) event()    {}
func (ObjectDone) event() {}
func (Wake) event()       {}
func (Shutdown) event()   {}
func (ConnClosed) event() {}
func (PeerReply) event()  {}
func (PeerDown) event()   {}
func (ReadFailed) event() {}

func (e Request) String() string {
	return fmt.Sprintf("request conn=%d seq=%d key=%d v%d bytes=%d",
		e.Caller.Conn, e.Caller.Seq, e.Body.Key(), e.Body.GetVersion(), e.Size)
}
func (e JobDone) String() string {
	// An unsynced result precedes the final one of an append: its batches can be read, but are not synced yet.
	if e.Unsynced {
		return fmt.Sprintf("shown %s", e.Job)
	}
	return fmt.Sprintf("done %s err=%v", e.Job, e.Err)
}
func (e ObjectDone) String() string { return fmt.Sprintf("done object task %d err=%v", e.ID, e.Err) }
func (Wake) String() string         { return "wake" }
func (Shutdown) String() string     { return "shutdown" }
func (e ConnClosed) String() string { return fmt.Sprintf("closed conn=%d", e.Conn) }
func (e PeerReply) String() string {
	return fmt.Sprintf("reply from=%d call=%d err=%v", e.From, e.Call, e.Err)
}
func (e PeerDown) String() string   { return fmt.Sprintf("down peer=%d", e.Peer) }
func (e ReadFailed) String() string { return e.Error() }
