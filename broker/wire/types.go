// Package wire decodes and encodes the Kafka protocol and pawl's private peer APIs. It
// does no I/O, so the same code runs in production and in the simulator.
//
// Messages are kmsg's types, except for FetchResponse, which refers to file regions so
// that they can be sent without copying. errors.go maps Go errors to Kafka's error
// codes. The supported versions come from the table in broker/wire/api.
package wire

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Caller identifies one request on one client connection. A host never reuses a value.
type Caller struct {
	Conn uint64 // higher for later connections
	Seq  uint64 // position of the request on its connection, from 0
}

// Request is a decoded request. It has passed all validation that does not need the node's
// state.
type Request struct {
	Correlation int32
	ClientID    string
	Listener    string       // name of the listener that the client connected to
	ClientHost  string       // the client's address without its port, or empty if unknown
	Principal   Principal    // the user on whose behalf the request is handled
	Body        kmsg.Request // has its version set
	Size        int64        // size of the frame, which Body's slices alias
	// Produce holds the record batches of a Produce request, one element per partition of
	// Body, in order. They are removed from Body. It is nil for other requests.
	Produce []ProduceEntry
	// Peer is the node that sent the request, or NoPeer.
	Peer metadata.NodeID
	// Forwarded is set if Peer forwarded a client's request to the active controller
	// (KIP-590).
	Forwarded bool
	// Own exempts a Produce or Fetch from the rules for clients, such as the ban on writing to internal topics.
	// Only a program that embeds a node sets it.
	Own bool
	// Throttled is set by the node on a Fetch or ShareFetch that is far over its quota and gets no records.
	Throttled bool
}

// ProduceEntry is one partition of a Produce request: either a batch whose length, CRC,
// codec and records are valid, or the error with which to reject it.
type ProduceEntry struct {
	Batch record.Batch
	Facts record.Facts // a summary of the records, for the checks against the topic's configuration
	Err   error
	Sizes record.Sizes // of the records without compression
	// Unframed is set if Err says that the data is not exactly one batch of a kind that the request's version
	// allows. The node reports that ahead of errors in the acks, the topic's limits or the records.
	Unframed bool
	// Restored is set if the request is from a restore or a cluster link, and may have several batches. Batch is the first.
	Restored []record.Batch
}

// Body is a kmsg.Response or a *FetchResponse.
type Body interface{ Key() int16 }

// Response is the response to a request. The zero Response sends nothing (acks=0).
type Response struct {
	Body  Body
	Close bool // close the connection after sending all earlier responses
	// InUse is set if the request's buffer may still be read after the response is sent,
	// because the write of one of its batches is still in progress.
	InUse bool
	// Err rejects a forwarded request as a whole. The forwarding node retries with another
	// controller.
	Err error
	// Offset is the metadata log offset that the response to a forwarded request reflects.
	Offset metadata.Offset
	// Mute is how long the connection admits no further requests (KIP-219).
	Mute time.Duration
}

// Reply is a response addressed to its request.
type Reply struct {
	Caller   Caller
	Response Response
}

// FetchResponse is the response to a Fetch request.
type FetchResponse struct {
	Version   int16
	ErrorCode int16
	SessionID int32
	Topics    []FetchTopic
	// Nodes has the endpoints of the leaders that the partitions name in More (KIP-951, from
	// version 16).
	Nodes []Node
	// ThrottleMillis is how long the client must pause to be within its quota.
	ThrottleMillis int32
	// Partial means that further responses to the request follow. The request must have a StreamGrant.
	Partial bool
}

// Node is a broker and its client endpoint.
type Node struct {
	ID   metadata.NodeID
	Host string
	Port int32
	Rack string // empty if it has none
}

// FetchTopic is one topic of a FetchResponse.
type FetchTopic struct {
	Topic      string   // below version 13
	TopicID    [16]byte // from version 13
	Partitions []FetchPartition
}

// FetchPartition is one partition of a FetchResponse.
type FetchPartition struct {
	Partition        int32
	ErrorCode        int16
	Held             bool // see FetchedPartition
	HighWatermark    record.Offset
	LastStableOffset record.Offset
	LogStartOffset   record.Offset
	Records          storage.Region // whole batches; may be empty
	More             *FetchMore     // rarely used fields; usually nil
	// Compaction says how far the partition's log has been compacted. The only client that receives it is a backup.
	Compaction storage.Compaction
	// ExpiredBelow is only for followers; see FetchedPartition.
	ExpiredBelow record.Offset
	// Aborted lists the aborted transactions in Records. It is nil unless the fetch is read_committed.
	Aborted *[]storage.AbortedTxn
}

// FetchMore holds the rarely used fields of a FetchPartition.
type FetchMore struct {
	Diverging   Divergence         // from version 12; its epoch is NoEpoch if there is none
	Leader      metadata.NodeID    // current leader (KIP-951, from version 12), or NoNode
	LeaderEpoch record.LeaderEpoch // of Leader
	ReadReplica metadata.NodeID    // preferred read replica (KIP-392, from version 11), or NoNode
	Start       *FollowerStart     // only for followers, or nil
}

// FollowerStart is where the empty log of a follower must start, because the records below are in the object store.
type FollowerStart struct {
	Offset    record.Offset
	Producers []byte // the producer state of the records below Offset
}

// Key returns the API key of Fetch.
func (*FetchResponse) Key() int16 { return int16(kmsg.Fetch) }
