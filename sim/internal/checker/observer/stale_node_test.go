package observer

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestADenialExcusesOnlyItsOwnRequestAtASupersededController(t *testing.T) {
	c := cluster.New(1, swarm.Plain())
	c.Boot()
	c.RunUntil(cluster.HealLimit, c.AllServing)
	m, checker := c.Machine(1), newStaleNodeChecker(base{Cluster: c})
	checker.term = controllerTerm(m) + 1
	denied, allowed := broker.Caller{Conn: 1}, broker.Caller{Conn: 2}
	request := func(caller broker.Caller, audit string) {
		checker.Stepping(m, broker.Request{Caller: caller, Request: wire.Request{Body: &kmsg.DeleteTopicsRequest{}}})
		checker.Logged(m, []slog.Attr{slog.String("audit", audit)})
	}
	request(allowed, "change")
	request(denied, "denial")
	unknown := &kmsg.DeleteTopicsResponse{Topics: []kmsg.DeleteTopicsResponseTopic{{ErrorCode: kerr.UnknownTopicOrPartition.Code}}}
	for _, caller := range []broker.Caller{denied, allowed} {
		if checker.Replied(m, caller, wire.Response{Body: unknown}); (c.Check.First() != nil) != (caller == allowed) {
			t.Errorf("connection %d: got %v", caller.Conn, c.Check.First())
		}
	}
}
