package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
)

// TransactionCoordinator is the key type of a transactional id. That of a group is zero.
const TransactionCoordinator = 1

// CoordinatorOf returns the kclient.Destination of a group's requests.
func CoordinatorOf(group string) kclient.CoordinatorKey { return kclient.CoordinatorKey{Name: group} }

// SendToCoordinator sends a request to a group's coordinator, which it looks up if necessary.
func (c *Cluster) SendToCoordinator(group string, req kmsg.Request, callback Callback) {
	key := CoordinatorOf(group)
	if node, ok := c.coordinators[key]; ok {
		c.SendToNode(node, req, func(resp kmsg.Response, err error) {
			if err != nil {
				c.Forget(key)
			}
			callback(resp, err)
		})
		return
	}
	find := &kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: []string{group}}
	c.Send(find, func(resp kmsg.Response, err error) {
		if err == nil {
			err = c.applyCoordinator(key, resp.(*kmsg.FindCoordinatorResponse))
		} else {
			err = fmt.Errorf("%w: no coordinator: %w", ErrNotSent, err)
		}
		if err != nil {
			callback(nil, err)
			return
		}
		c.SendToCoordinator(group, req, callback)
	})
}

// InvalidateCoordinator invalidates the cached coordinator of a group.
func (c *Cluster) InvalidateCoordinator(group string) {
	c.Forget(CoordinatorOf(group))
}

// Forget drops the cached leader or coordinator of a destination.
func (c *Cluster) Forget(to kclient.Destination) {
	switch to := to.(type) {
	case kclient.TopicPartition:
		c.InvalidateLeader(history.Partition{Topic: to.Topic, Index: to.Partition})
	case kclient.CoordinatorKey:
		delete(c.coordinators, to)
	}
}

// firstBatchedLookup is the first version of FindCoordinator with a list of keys.
const firstBatchedLookup = 4

// CheckLookup reports a violation, and returns an error, unless a response is about the given key alone.
func (c *Cluster) CheckLookup(key string, r *kmsg.FindCoordinatorResponse) error {
	if r.Version >= firstBatchedLookup && (len(r.Coordinators) != 1 || r.Coordinators[0].Key != key) {
		c.Violate("FindCoordinator response does not match the requested groups")
		return ErrNotSent
	}
	return nil
}

func (c *Cluster) applyCoordinator(key kclient.CoordinatorKey, r *kmsg.FindCoordinatorResponse) error {
	if err := c.CheckLookup(key.Name, r); err != nil {
		return err
	}
	id, code := r.NodeID, r.ErrorCode
	if r.Version >= firstBatchedLookup {
		id, code = r.Coordinators[0].NodeID, r.Coordinators[0].ErrorCode
	}
	if code != 0 {
		return fmt.Errorf("%w: no coordinator: %s", ErrNotSent, CodeName(code))
	}
	return c.CacheCoordinator(key, id)
}

// CacheCoordinator checks and caches the node id that FindCoordinator has returned.
func (c *Cluster) CacheCoordinator(key kclient.CoordinatorKey, id int32) error {
	if id < 1 || int(id) > len(c.sessions) {
		c.Violate(fmt.Sprintf("FindCoordinator names node %d", id))
		return ErrNotSent
	}
	c.coordinators[key] = int(id) - 1
	return nil
}

// Coordinator returns the index (node id - 1) of a cached coordinator, or -1 if none is cached.
func (c *Cluster) Coordinator(key kclient.CoordinatorKey) int {
	if node, ok := c.coordinators[key]; ok {
		return node
	}
	return -1
}

// DeletionCode returns the error code in a DeleteGroups or OffsetDelete response.
func (c *Cluster) DeletionCode(resp kmsg.Response) (code int16) {
	switch r := resp.(type) {
	case *kmsg.DeleteGroupsResponse:
		if len(r.Groups) == 1 {
			return r.Groups[0].ErrorCode
		}
	case *kmsg.OffsetDeleteResponse:
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		if len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			return r.Topics[0].Partitions[0].ErrorCode
		}
	}
	c.Violate("deletion response does not match the request")
	return CodeUnknownServer
}

// DeleteGroup deletes a group. code is -1 if there was no response.
func (c *Cluster) DeleteGroup(group string, done func(code int16)) {
	req := DeleteCommittedRequest(workloads.DeleteCommitted{Group: group, Whole: true})
	c.SendToCoordinator(group, req, func(resp kmsg.Response, err error) {
		code := int16(-1)
		if err == nil {
			code = c.DeletionCode(resp)
		}
		if code != 0 {
			c.InvalidateCoordinator(group)
		}
		done(code)
	})
}
