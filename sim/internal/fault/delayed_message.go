package fault

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
)

const messageDelayed = "net: message late"

// messageDelayer delays one message between nodes. It draws the message's type first, so
// that rare types are delayed as often as common ones.
type messageDelayer struct {
	cluster    *cluster.Cluster
	types      []int         // the values of MessageType seen so far
	targetType int           // the type whose next message is delayed
	delay      time.Duration // 0 if no message is to be delayed
	side       simnet.Side   // selects the request or its response
}

// delayMessage implements swarm.Late. It only selects a message type; beforeSend applies the delay.
func delayMessage(f *occurrence) {
	delay := f.duration(peerFaultDuration(f))
	d := &f.delayer
	if len(d.types) == 0 {
		return
	}
	d.targetType = d.types[f.rng.IntN(len(d.types))]
	d.delay = delay
	d.side = simnet.Side(f.rng.IntN(2))
}

// beforeSend is called for every request between nodes. It learns the request's type, and if that is the
// selected one, delays everything that one end of the connection sends from now on.
func (d *messageDelayer) beforeSend(conn simnet.ConnID, req kmsg.Request) {
	t := MessageType(req)
	if !slices.Contains(d.types, t) {
		d.types = append(d.types, t)
	}
	if d.delay == 0 || t != d.targetType {
		return
	}
	if wire.OneWay(req) {
		d.side = simnet.Dialer // there is no response, so delay the request
	}
	d.cluster.Count(messageDelayed)
	// Tell the checkers that any node may appear slow for that long.
	d.cluster.MarkDisturbed(d.delay)
	d.cluster.Net.Hold(conn, d.side, d.delay)
	d.delay = 0
}

// MessageType returns a number that identifies the type of a request. It combines the API key with the type
// of the first Raft message, or with the API key of a forwarded request.
func MessageType(req kmsg.Request) int {
	t := int(req.Key()) << 16
	switch r := req.(type) {
	case *wire.QuorumMessages:
		if len(r.Messages) > 0 {
			t += quorum.KindOf(r.Messages[0])
		}
	case *kmsg.EnvelopeRequest:
		if len(r.RequestData) > 1 {
			t += int(r.RequestData[1]) // the low byte of the API key
		}
	}
	return t
}
