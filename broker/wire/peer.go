package wire

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// ErrPeerGone means that a request to another node got no response, because the connection
// failed or broke. The other node may have handled the request.
var ErrPeerGone = errors.New("peer disconnected")

// ErrNotSent is an ErrPeerGone for a request that was never sent, and so had no effect.
var ErrNotSent = fmt.Errorf("%w: the request was not sent", ErrPeerGone)

// NoPeer is the peer of a request that a client sent.
const NoPeer metadata.NodeID = -1

// Peer is another node and the address of its peer listener.
type Peer struct {
	ID   metadata.NodeID
	Host string
	Port int32
}

func (p Peer) String() string { return fmt.Sprintf("%d@%s:%d", p.ID, p.Host, p.Port) }

// Link is one of the connections from a node to another. Each class of traffic has its
// own, to avoid head-of-line blocking.
type Link uint8

const (
	// LinkControl carries the cluster's control traffic: small requests that are never
	// delayed.
	LinkControl = Link(api.ControlLink)
	// LinkFetch carries Fetch requests, whose responses may be delayed.
	LinkFetch = Link(api.FetchLink)
	// LinkForward carries clients' requests to the active controller.
	LinkForward = Link(api.ForwardLink)
	// LinkTransaction carries a partition leader's requests to verify a transaction with its coordinator
	// (KIP-890). Their responses may wait for transaction markers.
	LinkTransaction = Link(api.TransactionLink)
	// LinkMarker carries transaction markers. Their responses wait for replication, and for nothing else.
	LinkMarker = Link(api.MarkerLink)
	// LinkShareState carries the requests to share coordinators.
	LinkShareState = Link(api.ShareStateLink)
	// LinkDeadLetter carries dead letters, so that a stalled dead-letter queue delays no other traffic.
	LinkDeadLetter = Link(api.DeadLetterLink)
	// LinkSchema carries the requests to the schema coordinator.
	LinkSchema = Link(api.SchemaLink)
)

// EagerLinkCount is the number of links that are always connected.
const EagerLinkCount = 3

// LinkCount is the number of all links. Those numbered EagerLinkCount or higher connect on first use. Its value
// grows with each class of traffic.
const LinkCount = 9

func (l Link) String() string {
	return [...]string{"control", "fetch", "forward", "transaction", "marker", "share-state", "dead-letter", "schema", "health"}[l]
}

// LinkOf returns the link that carries a request to another node.
func LinkOf(req kmsg.Request) Link {
	if p := api.Lookup(req.Key()).Peer; p != nil {
		return Link(p.Link)
	}
	return LinkForward
}

// OneWay reports whether a request to another node has no response.
func OneWay(req kmsg.Request) bool {
	p := api.Lookup(req.Key()).Peer
	return p != nil && p.OneWay
}

// Fetched is a leader's response to a follower's Fetch, with the records split into
// verified batches.
type Fetched struct {
	ErrorCode  int16
	SessionID  int32
	Partitions []FetchedPartition
	Size       int64 // size of the frame, which the batches alias
	// RecordBytes is the size of all records, including corrupt ones.
	RecordBytes int64
	// Partial means that further responses to the request follow.
	Partial bool
	// MayStream is set by a host that can deliver partial responses, as package transport does.
	MayStream bool
}

// FetchedPartition is one partition of a Fetched.
type FetchedPartition struct {
	Topic         metadata.TopicID
	Index         int32
	Err           error // the leader's error, or nil
	HighWatermark record.Offset
	LogStart      record.Offset
	Diverging     Divergence // where the follower must truncate, if anywhere
	// Leader and LeaderEpoch are the current leader according to the response (KIP-951), or
	// -1.
	Leader      metadata.NodeID
	LeaderEpoch record.LeaderEpoch
	Batches     []record.Batch
	Bad         error // set if the bytes after Batches are corrupt
	// Compaction is the state of the leader's log that Batches belong to.
	Compaction storage.Compaction
	// ExpiredBelow is the offset below which the leader knows batches to be older than the expiry of producers, or 0.
	ExpiredBelow record.Offset
	// Start is where an empty log of a tiered partition must start, or nil.
	Start *FollowerStart
	// Held means that the leader leaves the partition out of its streams until a request lists it again.
	Held bool
}

// Divergence locates the point at which a follower's log diverges from the leader's
// (KIP-595). Epoch is the largest epoch in the leader's log that does not exceed the
// follower's last epoch, and End is its end offset on the leader. Epoch is -1 if the logs
// match.
type Divergence struct {
	Epoch record.LeaderEpoch
	End   record.Offset
}
