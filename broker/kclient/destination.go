package kclient

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Destination selects the broker for a request: a Node, the leader of a TopicPartition, or the coordinator of a
// CoordinatorKey.
type Destination interface {
	locate(*Client) (node int32, err error)
	// Moved reports whether an error code means that another broker may have taken over.
	Moved(code int16) bool
}

// Cache keeps leaders and coordinators between attempts. Client.Router reads its leaders.
type Cache interface {
	Coordinator(CoordinatorKey) (node int32, ok bool)
	SetCoordinator(key CoordinatorKey, node int32) error
	Forget(Destination)
}

// At calls attempt with a destination's broker, unless the lookup fails. It drops the broker from the cache if attempt's
// error says that it has not responded, or that the destination has moved.
func (c *Client) At(to Destination, attempt func(node int32) error) error {
	node, err := to.locate(c)
	if err != nil {
		return err
	}
	if err = attempt(node); err == nil || c.Cache == nil {
		return err
	}
	if code, ok := errors.AsType[*kerr.Error](err); NoResponse(err) || ok && to.Moved(code.Code) {
		c.Cache.Forget(to)
	}
	return err
}

// Node is a broker's id, or AnyNode.
type Node int32

func (n Node) locate(*Client) (int32, error) { return int32(n), nil }
func (Node) Moved(int16) bool                { return false }

func (tp TopicPartition) locate(c *Client) (int32, error) {
	route := c.Routes(tp)[0]
	return route.Leader, route.Err
}

func (TopicPartition) Moved(code int16) bool {
	switch code {
	case kerr.NotLeaderForPartition.Code, kerr.LeaderNotAvailable.Code, kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code,
		kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code:
		return true
	}
	return false
}

// CoordinatorKey names a group or a transactional id.
type CoordinatorKey struct {
	Type int8 // as in FindCoordinator; 0 for a group
	Name string
}

func (key CoordinatorKey) locate(c *Client) (int32, error) {
	if c.Cache == nil {
		return c.findCoordinator(AnyNode, key)
	}
	if node, ok := c.Cache.Coordinator(key); ok {
		return node, nil
	}
	node, err := c.findCoordinator(AnyNode, key)
	if err != nil {
		return 0, err
	}
	return node, c.Cache.SetCoordinator(key, node)
}

func (CoordinatorKey) Moved(code int16) bool {
	return code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code
}
