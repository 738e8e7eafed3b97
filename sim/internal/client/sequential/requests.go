package sequential

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// transport implements kclient.Transport for the threads of a client.
type transport struct{ *Client }

func (t transport) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := t.Await(func(done kafka.Callback) {
		if node == kclient.AnyNode {
			t.Conns.Send(req, done)
		} else {
			t.Conns.SendToNode(int(node)-1, req, done)
		}
	})
	if r, ok := resp.(*kmsg.FindCoordinatorResponse); ok {
		err = t.Conns.CheckLookup(req.(*kmsg.FindCoordinatorRequest).CoordinatorKey, r)
	}
	if resp == nil && err == nil { // acks=0
		resp = req.ResponseKind()
	}
	return resp, err
}

// Send makes a request to any node. An error wraps that of a kafka.Callback.
func (c *Client) Send(req kmsg.Request) (kmsg.Response, error) {
	return kclient.Send[kmsg.Response](&c.API, kclient.AnyNode, req)
}

// SendToNode makes a request to one node, numbered from 0.
func (c *Client) SendToNode(node int, req kmsg.Request) (kmsg.Response, error) {
	return kclient.Send[kmsg.Response](&c.API, int32(node)+1, req)
}

// Route returns the route to a partition's cached leader, and blocks for a lookup if there is none. An outdated cache
// is useful, because it sends requests to deposed leaders.
func (c *Client) Route(p history.Partition) kclient.Route {
	r := kclient.Route{TopicPartition: kclient.TopicPartition{Topic: p.Topic, Partition: p.Index}}
	if c.Conns.Leader(p) < 0 {
		_, r.Err = c.Await(func(done kafka.Callback) { c.Conns.AwaitLeader(p, func(err error) { done(nil, err) }) })
	}
	r.Leader = int32(c.Conns.Leader(p)) + 1
	return r
}

// SendToLeader makes a request to a partition's leader.
func (c *Client) SendToLeader(p history.Partition, req kmsg.Request) (kmsg.Response, error) {
	route := c.Route(p)
	if route.Err != nil {
		return nil, route.Err
	}
	resp, err := kclient.Send[kmsg.Response](&c.API, route.Leader, req)
	if err != nil {
		c.Conns.InvalidateLeader(p)
	}
	return resp, err
}

// SendToCoordinator makes a request to a group's coordinator.
func (c *Client) SendToCoordinator(group string, req kmsg.Request) (kmsg.Response, error) {
	if c.Conns.Coordinator(group) < 0 {
		id, err := c.API.FindCoordinator(kclient.AnyNode, group)
		if err == nil {
			err = c.Conns.CacheCoordinator(kafka.CoordinatorKey{Name: group}, id)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: no coordinator: %w", kafka.ErrNotSent, err)
		}
	}
	resp, err := c.SendToNode(c.Conns.Coordinator(group), req)
	if err != nil {
		c.Conns.InvalidateCoordinator(group)
	}
	return resp, err
}

// ListOffset asks a partition's leader for the offset of a timestamp.
func (c *Client) ListOffset(p history.Partition, target record.Timestamp, isolation kclient.Isolation) (record.Offset, record.Timestamp, error) {
	route := c.Route(p)
	listed, err := c.API.ListOffsets([]kclient.Route{route}, kclient.OffsetQuery{Timestamp: int64(target), Isolation: isolation})
	if errors.Is(err, kclient.ErrIncomplete) {
		c.Conns.Violate("ListOffsets response does not match the requested partitions")
	}
	if err != nil && route.Err == nil {
		c.Conns.InvalidateLeader(p)
	}
	return record.Offset(listed[0].Offset), record.Timestamp(listed[0].Timestamp), err
}

// InitProducerID makes a request for the id of an idempotent producer, and reports the id to the watcher.
func (c *Client) InitProducerID(watcher kafka.Watcher) (p record.Producer, ok bool) {
	resp, _ := c.Send(kafka.InitProducerIDRequest())
	r, ok := resp.(*kmsg.InitProducerIDResponse)
	if !ok || r.ErrorCode != 0 {
		return p, false
	}
	p = record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
	watcher.Issued(p.ID, p.Epoch)
	return p, true
}
