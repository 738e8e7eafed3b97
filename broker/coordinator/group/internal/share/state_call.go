package share

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// stateCallTimeout is how long a stateCall retries, and stateRetryDelay its pause between attempts.
	stateCallTimeout = 4 * time.Second
	stateRetryDelay  = 50 * time.Millisecond
	// maxKeysPerStateRequest bounds the size of a request to a share coordinator.
	maxKeysPerStateRequest = 1000
)

// stateResults has the outcome of a stateCall for each share partition.
type stateResults = map[sharestate.Key]sharestate.Result

// stateCall is a call from the group coordinator to the share coordinators, which store the state of share partitions.
// It performs one operation, such as reading or resetting the start offset, on some of a group's share partitions, each
// at its own coordinator. It retries single partitions until stateCallTimeout.
type stateCall struct {
	groups *Groups
	group  string
	keys   []sharestate.Key // without duplicates
	// request builds the request for those of the keys that have one coordinator.
	request func([]sharestate.Key) kmsg.Request
	// done runs once every key has a result. Each failure to reach a coordinator is COORDINATOR_NOT_AVAILABLE.
	done func(stateResults, shard.EventTime, *shard.Output)

	deadline clock.Instant
	results  stateResults
}

func (c *stateCall) start(at shard.EventTime, out *shard.Output) {
	c.deadline = at.Now.Add(stateCallTimeout)
	c.results = stateResults{}
	if len(c.keys) == 0 {
		c.done(c.results, at, out)
	} else {
		c.send(c.keys, at, out)
	}
}

// send makes one attempt for keys, each of which then reaches handleResponse.
func (c *stateCall) send(keys []sharestate.Key, at shard.EventTime, out *shard.Output) {
	gs := c.groups
	if _, ok := gs.shard.Image.Topic(sharestate.Topic); !ok {
		// There are no share coordinators yet. Have this broker create their topic, and retry whatever it responds.
		retry := func(_ kmsg.Response, _ error, at shard.EventTime, out *shard.Output) {
			c.handleResponse(keys, nil, wire.ErrCoordinatorNotAvailable, at, out)
		}
		out.Call(gs.localBroker(c.group), sharestate.CreateTopicRequest(keys[0]), retry)
		return
	}
	byCoordinator := map[metadata.NodeID][]sharestate.Key{}
	for _, k := range keys {
		node := k.Coordinator(gs.shard.Image)
		byCoordinator[node] = append(byCoordinator[node], k)
	}
	for _, node := range slices.Sorted(maps.Keys(byCoordinator)) {
		for chunk := range slices.Chunk(byCoordinator[node], maxKeysPerStateRequest) {
			done := func(resp kmsg.Response, err error, at shard.EventTime, out *shard.Output) {
				c.handleResponse(chunk, resp, err, at, out)
			}
			if node == metadata.NoNode {
				done(nil, wire.ErrCoordinatorNotAvailable, at, out)
			} else {
				out.Call(node, c.request(chunk), done)
			}
		}
	}
}

// handleResponse takes the outcome of the request for keys. callErr is set if there is no response.
func (c *stateCall) handleResponse(keys []sharestate.Key, resp kmsg.Response, callErr error, at shard.EventTime, out *shard.Output) {
	results := sharestate.Results(c.group, resp)
	var retries []sharestate.Key
	for _, k := range keys {
		result, inResponse := results[k]
		if !inResponse {
			result.Err = callErr
		}
		retriable := c.isRetriable(k, result.Err)
		if retriable && at.Now < c.deadline {
			retries = append(retries, k)
			continue
		}
		fenced := errors.Is(result.Err, wire.ErrFencedStateEpoch)
		if fenced {
			// The next call will use a higher state epoch, and so may succeed.
			c.groups.fencingEpoch = max(c.groups.fencingEpoch, result.StateEpoch)
		}
		if retriable || fenced || !inResponse {
			result.Err = fmt.Errorf("%w: the share coordinator failed: %v", wire.ErrCoordinatorNotAvailable, result.Err)
		}
		c.results[k] = result
	}
	if len(retries) > 0 {
		c.groups.shard.Timers.Add(at.Now.Add(stateRetryDelay), shard.Operation(func(at shard.EventTime, out *shard.Output) { c.send(retries, at, out) }))
	} else if len(c.results) == len(c.keys) {
		c.done(c.results, at, out)
	}
}

// isRetriable reports whether a request that failed with err may be sent again. A request that was sent but got no
// response is not retried. The original could still arrive after the retry, and even after a later deletion of the
// share partition's state.
func (c *stateCall) isRetriable(k sharestate.Key, err error) bool {
	if errors.Is(err, metadata.ErrUnknownTopic) { // the coordinator's metadata may be behind
		_, exists := c.groups.shard.Image.TopicByID(k.TopicID)
		return exists
	}
	return errors.Is(err, wire.ErrNotSent) || errors.Is(err, wire.ErrNotCoordinator) ||
		errors.Is(err, wire.ErrCoordinatorLoading) || errors.Is(err, wire.ErrCoordinatorNotAvailable)
}

// localBroker returns the id of this broker, which coordinates the given group.
func (gs *Groups) localBroker(group string) metadata.NodeID {
	t, _ := gs.shard.Image.Topic(metadata.ConsumerOffsets)
	p, _ := gs.shard.Image.Partition(t.ID, metadata.GroupPartition(group, t.Partitions))
	return p.Leader
}
