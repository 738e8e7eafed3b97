// Package fetcher sends a follower's Fetch requests. It keeps one fetch session
// per leader, on which the leader streams records (stream.go). To open
// a session, it has one long-polling Fetch in flight. Its cost is
// proportional to the partitions that change, so idle partitions are free.
//
// The caller passes a Follow whenever a partition's fetch position changes, and
// gets fetched data as Received. After a response that changes a partition's
// log, the partition is not fetched until the next Follow.
//
// A long poll waits at the leader for up to Config.MaxWait. If another partition
// becomes fetchable meanwhile and no response arrives within Config.NudgeAfter,
// the fetcher sends an empty sessionless Fetch, repeated every
// Config.MaxBackoff. That interrupts the wait, because a leader completes a node's delayed
// Fetch when another arrives from that node.
//
// A Fetch without a response may or may not have been processed, so the session
// is reset. Unresponsive leaders and failed partitions are retried with
// exponential backoff.
//
// Internally, a leaderState is the state for one node that is fetched from, and a partitionState that of one
// partition at that leader. A partition has two fetch positions: wantedPosition, from the last Follow, and
// sentPosition, which the leader's fetch session has. It is fetchable unless it is paused, backing off,
// waiting for the next Follow, or no longer followed. An incremental Fetch lists only the partitions for
// which the session is out of date.
//
// Sources: KIP-227 (sessions), KIP-595 (divergence detection in Fetch), KIP-903 (broker epoch in Fetch).
package fetcher

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config configures a Fetcher.
type Config struct {
	Self metadata.NodeID
	// MaxWait is how long a Fetch waits at the leader for records. Kafka:
	// replica.fetch.wait.max.ms.
	MaxWait time.Duration
	// MinBytes is the number of record bytes that ends the wait. Kafka:
	// replica.fetch.min.bytes.
	MinBytes int32
	// MaxBytes limits the size of a response, except for its first batch, and is the largest window of a stream. Kafka:
	// replica.fetch.response.max.bytes.
	MaxBytes int32
	// PartitionMaxBytes is the same limit for each partition. Kafka:
	// replica.fetch.max.bytes.
	PartitionMaxBytes int32
	// MinBackoff is the delay before a leader or partition is retried after an error. It
	// doubles with each consecutive error, up to MaxBackoff. Kafka's
	// replica.fetch.backoff.ms sets MaxBackoff; Kafka itself waits that long from the first
	// error.
	MinBackoff, MaxBackoff time.Duration
	// NudgeAfter is how long a partition that became fetchable waits for the in-flight Fetch
	// to return, before the fetcher interrupts that Fetch.
	NudgeAfter time.Duration
}

// DefaultConfig returns the defaults, which are Kafka's where it has the setting.
func DefaultConfig() Config {
	return Config{
		MaxWait: 500 * time.Millisecond, MinBytes: 1, MaxBytes: 10 << 20, PartitionMaxBytes: 1 << 20,
		MinBackoff: 20 * time.Millisecond, MaxBackoff: time.Second, NudgeAfter: 5 * time.Millisecond,
	}
}

// Validate returns an error that names the first field out of range.
func (c Config) Validate() error {
	switch {
	case c.MaxWait < 0:
		return fmt.Errorf("replica.fetch.wait.max.ms %v, want at least 0", c.MaxWait)
	case c.MinBytes < 0:
		return fmt.Errorf("replica.fetch.min.bytes %d, want at least 0", c.MinBytes)
	case c.MaxBytes < 0:
		return fmt.Errorf("replica.fetch.response.max.bytes %d, want at least 0", c.MaxBytes)
	case c.PartitionMaxBytes < 0:
		return fmt.Errorf("replica.fetch.max.bytes %d, want at least 0", c.PartitionMaxBytes)
	case c.MinBackoff <= 0 || c.MaxBackoff < c.MinBackoff:
		return fmt.Errorf("replica.fetch.backoff.ms %v, want at least %v, which must be positive", c.MaxBackoff, c.MinBackoff)
	case c.NudgeAfter < 0:
		return fmt.Errorf("fetch wake-up delay %v, want at least 0", c.NudgeAfter)
	}
	return nil
}

// Follow sets the leader and the position from which a partition is fetched. It replaces
// the partition's previous Follow. A response for another position is discarded.
type Follow struct {
	Log              storage.LogID
	Leader           metadata.NodeID // NoNode stops fetching
	LeaderEpoch      record.LeaderEpoch
	Offset           record.Offset      // log end offset
	LastFetchedEpoch record.LeaderEpoch // of the record before Offset, or NoEpoch
	LogStart         record.Offset
	HighWatermark    record.Offset
	Paused           bool // do not fetch until the next Follow
	// Throttled asks the leader for its offsets, but for records only if commits wait for this follower. The request
	// says so by the bitwise complement of the partition's size limit.
	Throttled bool
	// Backlogged asks for no more records until the next Follow, but takes those that are under way.
	Backlogged bool
	// HasConsumers means that consumers fetch the partition from this follower, and so wait for its high watermark.
	HasConsumers bool
}

// Output is the output of a call. The caller acts on it and resets it.
type Output struct {
	Calls      []Call
	Received   []Received
	LogEntries []LogEntry
}

// Call is a request to a leader.
type Call struct {
	To  metadata.NodeID
	Seq uint64 // passed to HandleResponse with the response
	Req *kmsg.FetchRequest
}

// Received is a leader's response for one partition, at the position of its last Follow.
type Received struct {
	From        metadata.NodeID
	LeaderEpoch record.LeaderEpoch // of the Follow
	wire.FetchedPartition
}

// LogEntry is a log message.
type LogEntry = component.LogEntry

// Stats holds the fetcher's counters.
type Stats struct {
	Fetches     int64 // Fetch requests sent, excluding those counted in Nudges
	FullFetches int64 // those that were full fetches
	Named       int64 // partitions listed in requests
	Forgotten   int64 // partitions that requests removed from their session
	Answered    int64 // partitions listed in responses
	Nudges      int64 // empty Fetch requests sent to interrupt a delayed one
	Failures    int64 // fetches without a usable response
}

// Fetcher fetches the partitions that a node follows. It has a leaderState, which holds the fetch session,
// for each node that it fetches from, and a partitionState for each partition in such a session.
//
// Invariants: partitions has the state of each followed partition, and none that is removed. leaders is
// sorted by node id.
type Fetcher struct {
	cfg         Config
	brokerEpoch metadata.BrokerEpoch // of this node, or -1
	partitions  map[storage.LogID]*partitionState
	leaders     []*leaderState
	retries     clock.Deadlines[*partitionState] // when the backoffs of failed partitions end
	lastSeq     uint64                           // the number of the latest call
	responses   uint64                           // the number of the latest response

	Stats Stats
}

// New returns a fetcher without partitions.
func New(cfg Config) *Fetcher {
	return &Fetcher{cfg: cfg, brokerEpoch: -1, partitions: make(map[storage.LogID]*partitionState)}
}

// SetBrokerEpoch sets this node's broker epoch, or -1 if it is not registered.
func (f *Fetcher) SetBrokerEpoch(epoch metadata.BrokerEpoch) { f.brokerEpoch = epoch }

// Follow updates a partition's leader and fetch position. Requests are sent by Wake.
func (f *Fetcher) Follow(follow Follow, now clock.Instant) {
	old := f.partitions[follow.Log]
	if old != nil && old.leader.node != follow.Leader {
		// The leader has changed. Queue the partition's removal from the old leader's session.
		delete(f.partitions, follow.Log)
		old.leader.unfollow(old)
		old.stateChanged(f, now)
		old = nil
	}
	if follow.Leader == metadata.NoNode {
		return
	}
	ps := f.leaderFor(follow.Leader).follow(follow.Log)
	f.partitions[follow.Log] = ps
	position := positionOf(follow)
	// A new position ends any backoff.
	if !ps.wantedPosition.equivalent(position) {
		ps.failures, ps.retryAt = 0, 0
		// An incremental Fetch would omit a partition that returns to the position that the session already
		// has. List it anyway, because only the leader's response shows whether the two logs still match
		// there.
		if ps.inSession && ps.sentPosition.equivalent(position) {
			ps.needsResend = true
		}
	}
	// Listing the partition would discard its records in flight. Progress reports carry the log start offset too.
	if len(ps.leader.stream.calls) > 0 {
		ps.sentPosition.logStart = position.logStart
	}
	ps.wantedPosition = position
	ps.paused, ps.backlogged = follow.Paused, follow.Backlogged
	if follow.HasConsumers {
		ps.leader.requestEager(now)
	}
	ps.awaitingFollow = false
	ps.stateChanged(f, now)
}

// leaderFor returns the state for a leader node, and creates it if necessary.
func (f *Fetcher) leaderFor(node metadata.NodeID) *leaderState {
	i, ok := slices.BinarySearchFunc(f.leaders, node, func(l *leaderState, n metadata.NodeID) int { return int(l.node) - int(n) })
	if !ok {
		f.leaders = slices.Insert(f.leaders, i, &leaderState{node: node, window: newWindow(f.cfg), partitions: make(map[storage.LogID]*partitionState)})
	}
	return f.leaders[i]
}

// HandleResponse handles the result of a call: a response, or the error that prevented one.
func (f *Fetcher) HandleResponse(from metadata.NodeID, seq uint64, resp *wire.Fetched, err error, now clock.Instant, out *Output) {
	for _, l := range f.leaders {
		// The response to an interrupting Fetch matches no leader's call in flight, and so is ignored.
		if l.node != from || l.inFlightSeq != seq && !l.stream.awaits(seq) {
			continue
		}
		l.inFlightSeq = 0
		if err == nil && resp == nil {
			err = errBadResponse
		}
		if err != nil {
			l.handleFailure(f, err, now, out)
		} else {
			l.handleResponse(f, seq, resp, now, out)
		}
	}
}

// NextWake returns when Wake should next be called: 0 if a request can be sent now, and
// clock.Never if there is nothing to do.
func (f *Fetcher) NextWake() clock.Instant {
	next := f.retries.Next()
	for _, l := range f.leaders {
		next = min(next, l.nextWake())
	}
	return next
}

// Wake ends expired backoffs and sends the requests that are due. It is cheap if there are
// none.
func (f *Fetcher) Wake(now clock.Instant, out *Output) {
	for {
		ps, ok := f.retries.PopDue(now)
		if !ok {
			break
		}
		// Entries of retries are never cancelled, so check that this backoff still applies.
		if ps.retryAt != 0 && ps.retryAt <= now {
			ps.retryAt = 0
			ps.stateChanged(f, now)
		}
	}
	for _, l := range f.leaders {
		if l.nextWake() <= now {
			l.send(f, now, out)
		}
	}
	// Forget the leaders that have no partitions, call or session left.
	f.leaders = slices.DeleteFunc(f.leaders, (*leaderState).unused)
}

// sendRequest adds the version and this node's identity to a request, queues it in out, and returns its number.
func (f *Fetcher) sendRequest(to metadata.NodeID, req *kmsg.FetchRequest, out *Output) uint64 {
	f.lastSeq++
	req.Version = fetchVersion
	req.ReplicaState.ID, req.ReplicaState.Epoch = int32(f.cfg.Self), int64(f.brokerEpoch)
	out.Calls = append(out.Calls, Call{to, f.lastSeq, req})
	return f.lastSeq
}

// fetchVersion is the Fetch version that followers send.
const fetchVersion = 17

// backoff returns the delay after the given number of consecutive failures.
func (f *Fetcher) backoff(failures int) time.Duration {
	d := f.cfg.MinBackoff
	for i := 1; i < failures && d < f.cfg.MaxBackoff; i++ {
		d *= 2
	}
	return min(d, f.cfg.MaxBackoff)
}
