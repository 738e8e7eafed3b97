package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// AlterRemoteLog asks the active controller to commit a new metadata.RemoteLog, the start offset and list of uploaded
// objects, for tiered partitions that the sender leads. It is safe to repeat.
type AlterRemoteLog struct {
	privateAPI
	Node        metadata.NodeID
	BrokerEpoch metadata.BrokerEpoch
	Store       objstore.StoreID // where the sender has written the new objects
	Changes     []RemoteLogChange
	Claim       *ClaimChange // may be nil
}

// ClaimChange replaces the text by which the metadata identifies the cluster's claims to its object store.
type ClaimChange struct{ From, To string }

// RemoteLogChange is one partition of an AlterRemoteLog.
type RemoteLogChange struct {
	LeaderEpoch record.LeaderEpoch
	Log         *metadata.RemoteLog
}

// AlterRemoteLogResponse has no result for each partition, because a leader acts only on committed metadata.
type AlterRemoteLogResponse struct {
	privateAPI
	ErrorCode int16
}

// Key implements kmsg.Request.
func (*AlterRemoteLog) Key() int16 { return api.AlterRemoteLog.Int16() }

// ResponseKind implements kmsg.Request.
func (*AlterRemoteLog) ResponseKind() kmsg.Response { return &AlterRemoteLogResponse{} }

func (*AlterRemoteLog) name() string              { return "AlterRemoteLog" }
func (a *AlterRemoteLog) sender() metadata.NodeID { return a.Node }

// AppendTo implements kmsg.Request.
func (a *AlterRemoteLog) AppendTo(b []byte) []byte {
	b = kbin.AppendInt32(b, int32(a.Node))
	b = kbin.AppendInt64(b, int64(a.BrokerEpoch))
	b = kbin.AppendInt64(b, int64(a.Store))
	b = kbin.AppendArrayLen(b, len(a.Changes))
	for _, c := range a.Changes {
		b = kbin.AppendInt32(b, int32(c.LeaderEpoch))
		b = kbin.AppendBytes(b, metadata.Encode([]metadata.Record{c.Log}))
	}
	if a.Claim != nil {
		b = kbin.AppendCompactString(kbin.AppendCompactString(b, a.Claim.From), a.Claim.To)
	}
	return b
}

// ReadFrom implements kmsg.Request.
func (a *AlterRemoteLog) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	a.Node = metadata.NodeID(r.Int32())
	a.BrokerEpoch = metadata.BrokerEpoch(r.Int64())
	a.Store = objstore.StoreID(r.Int64())
	n := r.ArrayLen()
	if err := checkArrayLen(&r, n, 8); err != nil { // each change has at least an epoch and a length
		return err
	}
	a.Changes = make([]RemoteLogChange, n)
	for i := range a.Changes {
		c := &a.Changes[i]
		c.LeaderEpoch = record.LeaderEpoch(r.Int32())
		records, err := metadata.Decode(r.Bytes())
		if err != nil {
			return err
		}
		if len(records) == 1 {
			c.Log, _ = records[0].(*metadata.RemoteLog)
		}
		if c.Log == nil {
			return fmt.Errorf("change %d is not a remote log", i)
		}
	}
	if len(r.Src) > 0 {
		a.Claim = &ClaimChange{From: r.CompactString(), To: r.CompactString()}
	}
	return r.Complete()
}

// Key implements kmsg.Response.
func (*AlterRemoteLogResponse) Key() int16 { return api.AlterRemoteLog.Int16() }

// RequestKind implements kmsg.Response.
func (*AlterRemoteLogResponse) RequestKind() kmsg.Request { return &AlterRemoteLog{} }

// AppendTo implements kmsg.Response.
func (a *AlterRemoteLogResponse) AppendTo(b []byte) []byte { return kbin.AppendInt16(b, a.ErrorCode) }

// ReadFrom implements kmsg.Response.
func (a *AlterRemoteLogResponse) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	a.ErrorCode = r.Int16()
	return r.Complete()
}
