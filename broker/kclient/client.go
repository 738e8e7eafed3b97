package kclient

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// NoLeader is the leader of an offline partition.
	NoLeader = -1
	// AnyNode lets the Transport choose the broker.
	AnyNode = -2
)

// MaxInFlight is how many small requests one operation has in flight at a time.
const MaxInFlight = 64

// Transport sends requests to brokers.
type Transport interface {
	// Request makes one attempt, in a version that both sides support, and with a timeout.
	Request(node int32, req kmsg.Request) (kmsg.Response, error)
}

// Client sends requests to a cluster. The workers of its Runtime may share it.
type Client struct {
	Runtime   Runtime
	Transport Transport
	// Router, if set, replaces the Metadata requests by which the client finds partitions.
	Router Router
	// Cache, if set, spares At its lookups.
	Cache Cache
	// Unreachable, if not nil, collects the brokers that fail to respond. Further requests to them fail at once, so a
	// hung broker costs one timeout. Runtime.Lock guards it.
	Unreachable map[int32]error
}

// Send makes a request to a broker, and does not examine the response's error codes.
func Send[Resp kmsg.Response](c *Client, node int32, req kmsg.Request) (resp Resp, err error) {
	if node == NoLeader {
		return resp, kerr.LeaderNotAvailable
	}
	c.Runtime.Lock()
	err = c.Unreachable[node]
	c.Runtime.Unlock()
	if err != nil {
		return resp, err
	}
	r, err := c.Transport.Request(node, req)
	if err == nil {
		return r.(Resp), nil
	}
	err = &RequestError{Node: node, API: kmsg.NameForKey(req.Key()), Err: err}
	if c.Unreachable != nil && node != AnyNode {
		c.Runtime.Lock()
		defer c.Runtime.Unlock()
		c.Unreachable[node] = err
	}
	return resp, err
}

// Result is one broker's response, or why there is none.
type Result[Resp kmsg.Response] struct {
	Node     int32
	Response Resp
	Err      error
}

// SendEach sends each node a request of its own concurrently, and returns the results in the order of nodes.
func SendEach[Resp kmsg.Response](c *Client, nodes []int32, requestFor func(node int32) kmsg.Request) []Result[Resp] {
	results := make([]Result[Resp], len(nodes))
	c.each(len(nodes), func(i int) {
		resp, err := Send[Resp](c, nodes[i], requestFor(nodes[i]))
		results[i] = Result[Resp]{nodes[i], resp, err}
	})
	return results
}

// each calls task concurrently for each index below n.
func (c *Client) each(n int, task func(i int)) {
	_ = ForEach(c.Runtime, n, MaxInFlight, func(i int) error {
		task(i)
		return nil
	})
}

// GroupBy splits items into those with equal keys. The groups are in the order of their first items.
func GroupBy[T any, K comparable](items []T, key func(T) K) (groups [][]T) {
	indexes := map[K]int{}
	for _, item := range items {
		k := key(item)
		if _, ok := indexes[k]; !ok {
			indexes[k] = len(groups)
			groups = append(groups, nil)
		}
		groups[indexes[k]] = append(groups[indexes[k]], item)
	}
	return groups
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
