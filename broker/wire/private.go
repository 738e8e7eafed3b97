package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage/record"
)

// The private APIs between pawl nodes. They have only version 0 and are not advertised.
const (
	keyPeerHello      = api.PeerHello
	keyQuorumMessages = api.QuorumMessages
	keyProgress       = api.Progress
)

type (
	// PeerHello is the handshake, the first frame on every connection between nodes. The
	// other node responds with its own.
	PeerHello struct {
		privateAPI
		ClusterID   string
		Node        metadata.NodeID
		Incarnation metadata.IncarnationID // identifies the process; changes with each restart
		Version     string                 // pawl's version
		Address     string                 // the node's peer listener as host:port, or empty
		Refused     string                 // in a response: why the connection is rejected, or empty
		// Duplicate reports a duplicate node id. In a response, it is the address of another process that recently
		// connected with the same id, or empty.
		Duplicate string
		// Principal and ClientHost identify the HTTP caller for whom a node connects. They are encoded only
		// if Principal is set. See transport.DelegatedClient.
		Principal  Principal
		ClientHost string
		// Unordered lets the receiver respond to requests in any order. It follows an empty Principal, where
		// releases that do not know it stop reading, and so keep the order.
		Unordered bool
	}

	// QuorumMessages carries messages of the metadata quorum.
	QuorumMessages struct {
		privateAPI
		From metadata.NodeID
		// Address is the sender's peer listener as host:port. A node that has just joined
		// needs it, because it knows only the configured controllers.
		Address  string
		Messages [][]byte
	}

	// Progress reports a follower's durable log end and log start offsets to a leader.
	Progress struct {
		privateAPI
		Node        metadata.NodeID
		BrokerEpoch metadata.BrokerEpoch
		Partitions  []ProgressPartition
	}

	// ProgressPartition is one partition of a Progress.
	ProgressPartition struct {
		Topic       metadata.TopicID
		Index       int32
		LeaderEpoch record.LeaderEpoch
		Durable     record.Offset // synced log end offset, as far as the log matches the leader's
		LogStart    record.Offset
	}
)

// privateAPI implements the kmsg.Request methods that all private APIs share.
type privateAPI struct{}

func (privateAPI) MaxVersion() int16 { return 0 }
func (privateAPI) SetVersion(int16)  {}
func (privateAPI) GetVersion() int16 { return 0 }
func (privateAPI) IsFlexible() bool  { return false }
func (p *PeerHello) Key() int16      { return keyPeerHello.Int16() }
func (*QuorumMessages) Key() int16   { return keyQuorumMessages.Int16() }
func (*Progress) Key() int16         { return keyProgress.Int16() }

// ResponseKind implements kmsg.Request.
func (*PeerHello) ResponseKind() kmsg.Response { return &PeerHelloResponse{} }

// ResponseKind implements kmsg.Request. There is no response.
func (*QuorumMessages) ResponseKind() kmsg.Response { return nil }

// ResponseKind implements kmsg.Request. There is no response.
func (*Progress) ResponseKind() kmsg.Response { return nil }

// PeerHelloResponse is the response to a PeerHello.
type PeerHelloResponse struct{ PeerHello }

// RequestKind implements kmsg.Response.
func (*PeerHelloResponse) RequestKind() kmsg.Request { return &PeerHello{} }

// AppendTo implements kmsg.Request.
func (p *PeerHello) AppendTo(b []byte) []byte {
	b = kbin.AppendString(b, p.ClusterID)
	b = kbin.AppendInt32(b, int32(p.Node))
	b = append(b, p.Incarnation[:]...)
	b = kbin.AppendString(b, p.Version)
	b = kbin.AppendString(b, p.Address)
	b = kbin.AppendString(b, p.Refused)
	b = kbin.AppendString(b, p.Duplicate)
	switch {
	case p.Principal != "":
		b = kbin.AppendString(kbin.AppendString(b, string(p.Principal)), p.ClientHost)
	case p.Unordered:
		b = kbin.AppendBool(kbin.AppendString(b, ""), true)
	}
	return b
}

// ReadFrom implements kmsg.Request.
func (p *PeerHello) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	p.ClusterID = r.String()
	p.Node = metadata.NodeID(r.Int32())
	p.Incarnation = r.Uuid()
	p.Version = r.String()
	p.Address = r.String()
	p.Refused = r.String()
	p.Duplicate = r.String()
	if len(r.Src) > 0 {
		p.Principal = Principal(r.String())
	}
	if p.Principal != "" {
		p.ClientHost = r.String()
	} else if len(r.Src) > 0 {
		p.Unordered = r.Bool()
	}
	return r.Complete()
}

// AppendTo implements kmsg.Request.
func (q *QuorumMessages) AppendTo(b []byte) []byte {
	b = kbin.AppendInt32(b, int32(q.From))
	b = kbin.AppendString(b, q.Address)
	b = kbin.AppendArrayLen(b, len(q.Messages))
	for _, m := range q.Messages {
		b = kbin.AppendBytes(b, m)
	}
	return b
}

// ReadFrom implements kmsg.Request. The messages share src's bytes.
func (q *QuorumMessages) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	q.From = metadata.NodeID(r.Int32())
	q.Address = r.String()
	n := r.ArrayLen()
	if err := checkArrayLen(&r, n, 4); err != nil { // each message has at least its length
		return err
	}
	q.Messages = make([][]byte, n)
	for i := range q.Messages {
		q.Messages[i] = r.Bytes()
	}
	return r.Complete()
}

// progressPartitionSize is the encoded size of a ProgressPartition: its fields, in order.
const progressPartitionSize = 16 + 4 + 4 + 8 + 8

// AppendTo implements kmsg.Request.
func (p *Progress) AppendTo(b []byte) []byte {
	b = kbin.AppendInt32(b, int32(p.Node))
	b = kbin.AppendInt64(b, int64(p.BrokerEpoch))
	b = kbin.AppendArrayLen(b, len(p.Partitions))
	for i := range p.Partitions {
		part := &p.Partitions[i]
		b = append(b, part.Topic[:]...)
		b = kbin.AppendInt32(b, part.Index)
		b = kbin.AppendInt32(b, int32(part.LeaderEpoch))
		b = kbin.AppendInt64(b, int64(part.Durable))
		b = kbin.AppendInt64(b, int64(part.LogStart))
	}
	return b
}

// ReadFrom implements kmsg.Request.
func (p *Progress) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	p.Node = metadata.NodeID(r.Int32())
	p.BrokerEpoch = metadata.BrokerEpoch(r.Int64())
	n := r.ArrayLen()
	if err := checkArrayLen(&r, n, progressPartitionSize); err != nil {
		return err
	}
	p.Partitions = make([]ProgressPartition, n)
	for i := range p.Partitions {
		part := &p.Partitions[i]
		part.Topic = r.Uuid()
		part.Index = r.Int32()
		part.LeaderEpoch = record.LeaderEpoch(r.Int32())
		part.Durable = record.Offset(r.Int64())
		part.LogStart = record.Offset(r.Int64())
	}
	return r.Complete()
}

// checkArrayLen returns an error unless the remaining input can hold n elements of at
// least size bytes each.
func checkArrayLen(r *kbin.Reader, n int32, size int) error {
	if err := r.Complete(); err != nil {
		return err
	}
	if n < 0 || int64(n)*int64(size) > int64(len(r.Src)) {
		return fmt.Errorf("%d elements in %d bytes", n, len(r.Src))
	}
	return nil
}

func (*PeerHello) name() string      { return "PeerHello" }
func (*QuorumMessages) name() string { return "QuorumMessages" }
func (*Progress) name() string       { return "Progress" }

func (p *PeerHello) sender() metadata.NodeID      { return p.Node }
func (q *QuorumMessages) sender() metadata.NodeID { return q.From }
func (p *Progress) sender() metadata.NodeID       { return p.Node }
