package share

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// A state change has three steps, each a callback of the one before:
//
//  1. Commit the intent to the group's list of topics (putTopics), together with a new state epoch.
//  2. Call the share coordinators (stateCall). They reject a lower state epoch than they have seen, so a delayed
//     request cannot undo a later change.
//  3. Record the outcome in the list of topics.

// syncRetryDelay is the pause after a change that syncState began has failed.
const syncRetryDelay = 500 * time.Millisecond

// stateChange is a change of a group's state that is in progress. A group has one at a time.
type stateChange struct {
	byAdmin bool            // a request began it, rather than syncState
	waiting []*adminRequest // oldest first
}

// needsEmptyGroup reports whether new members must wait to join, because an administrator's request that is valid only
// for an empty group is altering or deleting the offsets. c may be nil.
func (c *stateChange) needsEmptyGroup() bool { return c != nil && c.byAdmin }

// endStateChange ends a group's change once its last records have been replayed, and begins the next.
func (gs *Groups) endStateChange(id string, out *shard.Output) {
	out.FollowUp(func(at shard.EventTime, out *shard.Output) {
		change := gs.changes[id]
		if len(change.waiting) > 0 {
			next := change.waiting[0]
			change.waiting = change.waiting[1:]
			change.byAdmin = true
			next.run(at, out)
			return
		}
		delete(gs.changes, id)
		if g := gs.ByID[id]; g != nil {
			g.syncState(at, out)
		}
	})
}

// syncState begins the next change that the group needs, if any: it finishes deletions, and initializes the
// partitions of the topics that the group knows or subscribes to. The end of each change calls it again.
func (g *group) syncState(at shard.EventTime, out *shard.Output) {
	gs := g.groups
	if g.paused || gs.changes[g.ID] != nil || gs.ByID[g.ID] != g {
		return
	}
	finish := func(err error, at shard.EventTime, out *shard.Output) {
		if err != nil {
			g.pauseSync(err, at, out)
		}
		gs.endStateChange(g.ID, out)
	}
	obsolete := g.topics.idsWhere(func(id metadata.TopicID, t topicState) bool {
		_, exists := gs.shard.Image.TopicByID(id)
		return t.deleting || !exists
	})
	if len(obsolete) > 0 {
		gs.changes[g.ID] = &stateChange{}
		g.deleteState(obsolete, finish, out)
		return
	}
	topics := g.topics.withSubscribed(g.subscribedTopics(), gs.shard.Image)
	if keys := g.uninitializedPartitions(topics); len(keys) > 0 {
		gs.changes[g.ID] = &stateChange{}
		firstOffset := func(k sharestate.Key) record.Offset { return topics[k.TopicID].firstOffset(k.Partition) }
		create := func(keys []sharestate.Key, stateEpoch int32) kmsg.Request {
			return sharestate.CreateRequest(keys, stateEpoch, firstOffset)
		}
		g.initializeState(topics, keys, create, finish, out)
	}
}

// pauseSync makes syncState wait for syncRetryDelay after a failure, and then calls it again.
func (g *group) pauseSync(err error, at shard.EventTime, out *shard.Output) {
	assert.Reached("group: change of share state failed")
	g.Log(out, slog.LevelWarn, "cannot initialize or delete share partitions; retrying", slog.String("err", err.Error()))
	g.paused = true
	g.Shard.Timers.Add(at.Now.Add(syncRetryDelay), shard.Operation(func(at shard.EventTime, out *shard.Output) {
		g.paused = false
		g.syncState(at, out)
	}))
}

// uninitializedPartitions returns the partitions of known topics that cannot be assigned yet. The topics must exist.
func (g *group) uninitializedPartitions(topics topicStates) (keys []sharestate.Key) {
	for _, id := range topics.ids() {
		t, _ := g.Shard.Image.TopicByID(id)
		if !topics[id].isKnown() || len(topics[id].initialized) == int(t.Partitions) {
			continue
		}
		for index := range t.Partitions {
			if !topics[id].isInitialized(index) {
				keys = append(keys, sharestate.Key{Group: g.ID, TopicID: t.ID, Partition: index})
			}
		}
	}
	return keys
}

// stateRequestFunc builds the request of a change for some of its share partitions.
type stateRequestFunc func(keys []sharestate.Key, stateEpoch int32) kmsg.Request

// stateChangeDone receives the first error of a change, which may have succeeded for other partitions. The
// record of the outcome is in out, and has not been replayed.
type stateChangeDone func(err error, at shard.EventTime, out *shard.Output)

// initializeState sends share partitions an InitializeShareGroupState, and makes them assignable. They must
// exist, and their topics must not be in deletion. topics is the group's next list, which includes those.
func (g *group) initializeState(topics topicStates, keys []sharestate.Key, request stateRequestFunc, done stateChangeDone, out *shard.Output) {
	g.putTopics(topics, out)
	g.callWithNewEpoch(keys, request, func(results stateResults, at shard.EventTime, out *shard.Output) {
		var initialized []sharestate.Key
		var err error
		for _, k := range keys {
			if results[k].Err == nil {
				initialized = append(initialized, k)
			}
			err = cmp.Or(err, results[k].Err)
		}
		g.putTopics(g.topics.withInitialized(initialized), out)
		done(err, at, out)
	}, out)
}

// deleteState deletes the state of every partition of some of the group's topics, and then forgets them. The
// share coordinators remove the state of a deleted topic on their own.
func (g *group) deleteState(ids []metadata.TopicID, done stateChangeDone, out *shard.Output) {
	keys := g.partitionsOf(ids...)
	g.putTopics(g.topics.withDeleting(ids), out)
	g.callWithNewEpoch(keys, sharestate.DeleteRequest, func(results stateResults, at shard.EventTime, out *shard.Output) {
		var err error
		for _, k := range keys {
			if _, exists := g.Shard.Image.TopicByID(k.TopicID); exists {
				err = cmp.Or(err, results[k].Err)
			}
		}
		if err == nil {
			g.putTopics(g.topics.without(ids), out)
		}
		done(err, at, out)
	}, out)
}

// partitionsOf returns the group's share partitions in some topics, whether or not they have state.
func (g *group) partitionsOf(ids ...metadata.TopicID) (keys []sharestate.Key) {
	for _, id := range ids {
		for p := range g.Shard.Image.Partitions(id) {
			keys = append(keys, sharestate.Key{Group: g.ID, TopicID: id, Partition: p.Index})
		}
	}
	return keys
}

// callWithNewEpoch takes the next state epoch, and starts a stateCall once that and the records in out have
// committed.
func (g *group) callWithNewEpoch(keys []sharestate.Key, request stateRequestFunc, done func(stateResults, shard.EventTime, *shard.Output), out *shard.Output) {
	// The new epoch must exceed the last one that this shard has used. If the shard's log has lost records, a share
	// coordinator may know a higher one. fencingEpoch is the highest such epoch that has made a request fail.
	groups := g.groups
	epoch := epochValue{number: groups.fencingEpoch + 1}
	if last := groups.lastStateEpoch; last != nil {
		epoch.number = max(epoch.number, last.number+1)
	}
	out.Records = append(out.Records, shard.NewRecord(format.ShareEpoch, "", "", epoch.encode()))
	call := &stateCall{
		groups: g.groups, group: g.ID, keys: keys, done: done,
		request: func(keys []sharestate.Key) kmsg.Request { return request(keys, epoch.number) },
	}
	out.AfterCommit(call.start)
}
