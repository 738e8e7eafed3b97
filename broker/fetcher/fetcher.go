// Package fetcher sends a follower's Fetch requests. It keeps one fetch session
// and at most one long-polling Fetch per leader. Its cost is proportional to
// the partitions that change, so idle partitions are free.
//
// The caller passes a Follow whenever a partition's fetch position changes, and
// gets fetched data as Received. After a response that changes a partition's
// log, the partition is not fetched until the next Follow.
//
// A Fetch waits at the leader for up to Config.MaxWait. If another partition
// becomes fetchable meanwhile and no response arrives within Config.NudgeAfter,
// the fetcher sends an empty sessionless Fetch, repeated every
// Config.MaxBackoff. This is called a nudge: a leader completes a node's delayed
// Fetch when another arrives from that node.
//
// A Fetch without a response may or may not have been processed, so the session
// is reset. Unresponsive leaders and failed partitions are retried with
// exponential backoff.
//
// Internally, type leader is the state for one node that is fetched from, and type link is the state of one
// partition at that leader. A link has two fetch positions: want, from the last Follow, and sent, which the
// leader's fetch session has. A link is active, or fetchable, unless it is paused, backing off, waiting for
// the next Follow, or no longer followed. It is settled if the session is up to date for it. An incremental
// Fetch lists only the links that are not settled.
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
	// MaxBytes limits the size of a response, except for its first batch. Kafka:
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
}

// Out is the output of a call. The caller acts on it and resets it.
type Out struct {
	Calls    []Call
	Received []Received
	Lines    []Line
}

// Call is a request to a leader.
type Call struct {
	To  metadata.NodeID
	Seq uint64 // passed to Answer with the response
	Req *kmsg.FetchRequest
}

// Received is a leader's response for one partition, at the position of its last Follow.
type Received struct {
	From        metadata.NodeID
	LeaderEpoch record.LeaderEpoch // of the Follow
	wire.FetchedPartition
}

// Line is a log message.
type Line = component.Line

// Stats holds the fetcher's counters.
type Stats struct {
	Fetches     int64 // Fetch requests sent, excluding nudges
	FullFetches int64 // those that were full fetches
	Named       int64 // partitions listed in requests
	Forgotten   int64 // partitions that requests removed from their session
	Answered    int64 // partitions listed in responses
	Nudges      int64 // empty Fetch requests sent to complete a delayed one
	Failures    int64 // fetches without a usable response
}

// Fetcher fetches the partitions that a node follows. It has a leader, which holds the fetch session, for
// each node that it fetches from, and a link for each partition in such a session.
//
// Invariants: links has the link of each followed partition, and none that is removed. leaders is sorted by
// node id.
type Fetcher struct {
	cfg     Config
	epoch   metadata.BrokerEpoch // of this node, or -1
	links   map[storage.LogID]*link
	leaders []*leader
	retries clock.Deadlines[*link] // when the backoffs of failed partitions end
	seq     uint64                 // the number of the latest call

	Stats Stats
}

// New returns a fetcher without partitions.
func New(cfg Config) *Fetcher {
	return &Fetcher{cfg: cfg, epoch: -1, links: make(map[storage.LogID]*link)}
}

// Register sets this node's broker epoch, or -1 if it is not registered.
func (f *Fetcher) Register(epoch metadata.BrokerEpoch) { f.epoch = epoch }

// Follow updates a partition's leader and fetch position. Requests are sent by Wake.
func (f *Fetcher) Follow(p Follow, now clock.Instant) {
	old := f.links[p.Log]
	if old != nil && old.leader.node != p.Leader {
		// The leader has changed. Here and below, link.changed queues the update of the leader's session,
		// which in this case removes the partition.
		delete(f.links, p.Log)
		old.leader.leave(old)
		old.changed(f, now)
		old = nil
	}
	if p.Leader == metadata.NoNode {
		return
	}
	k := f.leader(p.Leader).follow(p.Log)
	f.links[p.Log] = k
	at := positionOf(p)
	// want is the position to fetch from, and sent the one in the leader's session. A new position ends any
	// backoff.
	if !k.want.same(at) {
		k.failures, k.retryAt = 0, 0
		// An incremental Fetch would omit a partition that returns to the position that the session already
		// has. List it anyway, because only the leader's response shows whether the two logs still match
		// there.
		k.needsResend = k.needsResend || k.inSession && k.sent.same(at)
	}
	k.want, k.paused, k.awaitingFollow = at, p.Paused, false
	k.changed(f, now)
}

// leader returns the state for a leader node, and creates it if necessary.
func (f *Fetcher) leader(node metadata.NodeID) *leader {
	i, ok := slices.BinarySearchFunc(f.leaders, node, func(l *leader, n metadata.NodeID) int { return int(l.node) - int(n) })
	if !ok {
		f.leaders = slices.Insert(f.leaders, i, &leader{node: node, links: make(map[storage.LogID]*link)})
	}
	return f.leaders[i]
}

// Answer handles the result of a call: a response, or the error that prevented one.
func (f *Fetcher) Answer(from metadata.NodeID, seq uint64, resp *wire.Fetched, err error, now clock.Instant, out *Out) {
	for _, l := range f.leaders {
		// The response to a nudge matches no leader's inFlight, and so is ignored.
		if l.node != from || l.inFlight != seq {
			continue
		}
		l.inFlight = 0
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
func (f *Fetcher) Wake(now clock.Instant, out *Out) {
	for {
		k, ok := f.retries.Due(now)
		if !ok {
			break
		}
		// Entries of retries are never cancelled, so check that this backoff still applies.
		if k.retryAt != 0 && k.retryAt <= now {
			k.retryAt = 0
			k.changed(f, now)
		}
	}
	for _, l := range f.leaders {
		if l.nextWake() <= now {
			l.send(f, now, out)
		}
	}
	// Forget the leaders that have no partitions, call or session left.
	f.leaders = slices.DeleteFunc(f.leaders, (*leader).done)
}

// call adds the version and this node's identity to a request, queues it in out, and returns its number.
func (f *Fetcher) call(to metadata.NodeID, req *kmsg.FetchRequest, out *Out) uint64 {
	f.seq++
	req.Version = fetchVersion
	req.ReplicaState.ID, req.ReplicaState.Epoch = int32(f.cfg.Self), int64(f.epoch)
	out.Calls = append(out.Calls, Call{to, f.seq, req})
	return f.seq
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
