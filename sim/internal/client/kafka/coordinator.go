package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads"
)

// TransactionCoordinator is the key type of a transactional id. That of a group is zero.
const TransactionCoordinator = 1

// CoordinatorKey names a group or a transactional id.
type CoordinatorKey struct {
	Type int8
	Name string
}

// AskCoordinator sends a request to a group's coordinator, which it looks up if necessary.
func (c *Cluster) AskCoordinator(group string, req kmsg.Request, answer Answer) {
	c.AskCoordinatorOf(CoordinatorKey{Name: group}, req, answer)
}

// AskCoordinatorOf is AskCoordinator for any type of key.
func (c *Cluster) AskCoordinatorOf(key CoordinatorKey, req kmsg.Request, answer Answer) {
	if node, ok := c.coordinators[key]; ok {
		c.AskNode(node, req, func(resp kmsg.Response, err error) {
			if err != nil {
				c.ForgetCoordinatorOf(key)
			}
			answer(resp, err)
		})
		return
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey, find.CoordinatorKeys, find.CoordinatorType = key.Name, []string{key.Name}, key.Type
	c.Ask(find, func(resp kmsg.Response, err error) {
		if err == nil {
			err = c.found(key, resp.(*kmsg.FindCoordinatorResponse))
		} else {
			err = fmt.Errorf("%w: no coordinator: %w", ErrNotSent, err)
		}
		if err != nil {
			answer(nil, err)
			return
		}
		c.AskCoordinatorOf(key, req, answer)
	})
}

// ForgetCoordinator invalidates the cached coordinator of a group.
func (c *Cluster) ForgetCoordinator(group string) { c.ForgetCoordinatorOf(CoordinatorKey{Name: group}) }

// ForgetCoordinatorOf invalidates a cached coordinator.
func (c *Cluster) ForgetCoordinatorOf(key CoordinatorKey) { delete(c.coordinators, key) }

// found caches the result of FindCoordinator.
func (c *Cluster) found(key CoordinatorKey, r *kmsg.FindCoordinatorResponse) error {
	id, code := r.NodeID, r.ErrorCode
	if r.Version >= 4 {
		if len(r.Coordinators) != 1 || r.Coordinators[0].Key != key.Name {
			c.Violate("FindCoordinator response does not match the requested groups")
			return ErrNotSent
		}
		id, code = r.Coordinators[0].NodeID, r.Coordinators[0].ErrorCode
	}
	switch {
	case code != 0:
		return fmt.Errorf("%w: no coordinator: %s", ErrNotSent, CodeName(code))
	case id < 1 || int(id) > len(c.sessions):
		c.Violate(fmt.Sprintf("FindCoordinator names node %d", id))
		return ErrNotSent
	}
	c.coordinators[key] = int(id) - 1
	return nil
}

// Coordinator returns the cached coordinator of a group, or -1.
func (c *Cluster) Coordinator(group string) int {
	if node, ok := c.coordinators[CoordinatorKey{Name: group}]; ok {
		return node
	}
	return -1
}

// DeletionCode returns the error code in a response to DeleteCommitted.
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
	c.AskCoordinator(group, DeleteCommitted(workloads.DeleteCommitted{Group: group, Whole: true}), func(resp kmsg.Response, err error) {
		code := int16(-1)
		if err == nil {
			code = c.DeletionCode(resp)
		}
		if code != 0 {
			c.ForgetCoordinator(group)
		}
		done(code)
	})
}
