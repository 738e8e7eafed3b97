package sequential

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// transport implements kclient.Transport.
type transport struct{ *Client }

func (t transport) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := t.await(func(done kafka.Callback) {
		if node == kclient.AnyNode {
			t.Conns.Send(req, done)
		} else {
			t.Conns.SendToNode(int(node)-1, req, done)
		}
	})
	if find, ok := req.(*kmsg.FindCoordinatorRequest); ok && err == nil && slices.Equal(find.CoordinatorKeys, []string{find.CoordinatorKey}) {
		err = t.Conns.CheckLookup(find.CoordinatorKey, resp.(*kmsg.FindCoordinatorResponse))
	}
	if resp == nil && err == nil { // acks=0
		resp = req.ResponseKind()
	}
	return resp, err
}

// routes implements kclient.Router and kclient.Cache with the metadata of Conns, which other clients may share. An
// outdated entry is useful, because it sends requests to a deposed leader.
type routes struct{ *Client }

func (r routes) Route(tp kclient.TopicPartition) kclient.Route {
	p := history.Partition{Topic: tp.Topic, Index: tp.Partition}
	var err error
	if r.Conns.Leader(p) < 0 {
		_, err = r.await(func(done kafka.Callback) { r.Conns.AwaitLeader(p, func(err error) { done(nil, err) }) })
	}
	return kclient.Route{TopicPartition: tp, Leader: int32(r.Conns.Leader(p)) + 1, Err: err}
}

func (r routes) Coordinator(key kclient.CoordinatorKey) (int32, bool) {
	index := r.Conns.Coordinator(key)
	return int32(index) + 1, index >= 0
}

func (r routes) SetCoordinator(key kclient.CoordinatorKey, node int32) error {
	return r.Conns.CacheCoordinator(key, node)
}

func (r routes) Forget(to kclient.Destination) { r.Conns.Forget(to) }

// jittered is a kclient.Runtime with one worker. It shortens each backoff at random, so that retries meet more states.
type jittered struct {
	kclient.Immediate
	client *Client
}

func (j jittered) Now() clock.Instant { return j.client.turns.Kernel().Now() }

func (j jittered) Sleep(d time.Duration) error {
	j.client.Sleep(kernel.Between(j.client.Rand, 0, d))
	return nil
}
