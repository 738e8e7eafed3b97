package wire

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// HealthReport is a one-way message between the monitors of two nodes.
// The receiver sends it back at once, with Reply set and without
// the payload, which measures the round trip. The host, the process around a node, also gives
// that node a HealthReport with the node's own id, to report what only the host can observe.
type HealthReport struct {
	privateAPI
	Node    metadata.NodeID // the sender
	Reply   bool
	SentAt  int64  // by the monotonic clock of the original sender
	Payload []byte // JSON, or empty
}

// Key implements kmsg.Request.
func (*HealthReport) Key() int16 { return api.HealthReport.Int16() }

// ResponseKind implements kmsg.Request. There is no response.
func (*HealthReport) ResponseKind() kmsg.Response { return nil }

func (*HealthReport) name() string              { return "HealthReport" }
func (h *HealthReport) sender() metadata.NodeID { return h.Node }

// AppendTo implements kmsg.Request.
func (h *HealthReport) AppendTo(b []byte) []byte {
	b = kbin.AppendInt32(b, int32(h.Node))
	b = kbin.AppendBool(b, h.Reply)
	b = kbin.AppendInt64(b, h.SentAt)
	return kbin.AppendBytes(b, h.Payload)
}

// ReadFrom implements kmsg.Request. The payload shares src's bytes.
func (h *HealthReport) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	h.Node = metadata.NodeID(r.Int32())
	h.Reply = r.Bool()
	h.SentAt = r.Int64()
	h.Payload = r.Bytes()
	return r.Complete()
}
