package partition

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// handlers has the APIs with the route api.Partition. Any file may register one.
var handlers api.Registry[func(*Table, wire.Caller, *wire.Request, EventTime, *Output)]

func init() {
	handlers.Register(kmsg.Produce, (*Table).Produce)
	handlers.Register(kmsg.Fetch, (*Table).Fetch)
	handlers.Register(kmsg.ListOffsets, (*Table).ListOffsets)
	handlers.Register(kmsg.DeleteRecords, (*Table).DeleteRecords)
	handlers.Register(kmsg.DescribeProducers, (*Table).DescribeProducers)
	handlers.Register(kmsg.OffsetForLeaderEpoch, func(t *Table, c wire.Caller, r *wire.Request, _ EventTime, out *Output) {
		t.OffsetForLeaderEpoch(c, r, out)
	})
	handlers.Register(api.Repair, func(t *Table, _ wire.Caller, r *wire.Request, at EventTime, out *Output) {
		t.repairer.Handle(r.Body.(*wire.Repair), at, out)
	})
	handlers.Register(api.Progress, func(t *Table, _ wire.Caller, r *wire.Request, at EventTime, out *Output) {
		t.Progress(r.Peer, r.Body.(*wire.Progress), at, out)
	})
}

// Handle runs the handler of a request. It reports false if there is none.
func (t *Table) Handle(c wire.Caller, r *wire.Request, at EventTime, out *Output) bool {
	h, ok := handlers.Lookup(r.Body)
	if ok {
		h(t, c, r, at, out)
	}
	return ok
}

func sendReply(c wire.Caller, r wire.Response, out *Output) {
	out.Replies = append(out.Replies, Reply{Caller: c, Response: r})
}
