package share

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// AlterShareGroupOffsets (key 91) sets the start offsets of share partitions, and discards their delivery state.
//
//   - It creates the group if necessary. A group with members is NON_EMPTY_GROUP, and so is one with pending dead
//     letters in the partitions.
//   - The topic's other partitions start at 0 if they have no state yet, as in Kafka.
//   - An unknown partition or an offset below -1 fails only that partition. With -1, share.auto.offset.reset applies.
//   - A cluster link gets POLICY_VIOLATION once a client has joined or reset the group.
//   - After COORDINATOR_NOT_AVAILABLE, any of the partitions may have been reset.

func init() {
	shard.Register((*Groups).alterShareGroupOffsets, coordination.Routing[*kmsg.AlterShareGroupOffsetsRequest, *kmsg.AlterShareGroupOffsetsResponse]{
		Key: func(r *kmsg.AlterShareGroupOffsetsRequest) (string, error) {
			if !format.FitsStringField(r.GroupID) || strings.TrimSpace(r.GroupID) == "" {
				return "", wire.ErrInvalidGroupID
			}
			return r.GroupID, nil
		},
	})
}

func (gs *Groups) alterShareGroupOffsets(c wire.Caller, _ *wire.Request, body *kmsg.AlterShareGroupOffsetsRequest, at shard.EventTime, out *shard.Output) {
	r := gs.newAdminRequest(c, body.GroupID, body, at)
	r.discards = func(*group) []sharestate.Key {
		_, keys, _ := gs.parseStartOffsets(r.group, body)
		return keys
	}
	r.submit(func(at shard.EventTime, out *shard.Output) error { return gs.resetStartOffsets(r, body, at, out) }, at, out)
}

// resetStartOffsets has the share coordinators initialize the requested partitions again, at their new start
// offsets, and then finishes r. If it returns an error, it has changed nothing.
func (gs *Groups) resetStartOffsets(r *adminRequest, body *kmsg.AlterShareGroupOffsetsRequest, at shard.EventTime, out *shard.Output) error {
	g, err := gs.find(r.group)
	if err != nil {
		return err
	}
	if g != nil && g.HasMembers() {
		return wire.ErrNonEmptyGroup
	}
	fence, fromLink := linkwire.FenceOf(body)
	if fromLink {
		if err := fence.Check(gs.shard.Image); err != nil {
			return err
		}
		if g != nil && !g.isLinked() {
			return fmt.Errorf("%w: a client of this cluster has used the group", metadata.ErrPolicyViolation)
		}
	}
	resp, keys, startOffsets := gs.parseStartOffsets(r.group, body)
	if len(keys) == 0 {
		r.finish(resp, nil, out)
		return nil
	}
	isDeleting := func(k sharestate.Key) bool { return g.topics[k.TopicID].deleting }
	if g == nil {
		// The replay of this record creates the group.
		epoch := epochValue{number: initialEpoch, linked: fromLink}
		out.Records = append(out.Records, shard.NewRecord(format.ShareEpoch, r.group, "", epoch.encode()))
	} else if slices.ContainsFunc(keys, isDeleting) {
		return fmt.Errorf("%w: the group's offsets of a topic are still being deleted", wire.ErrCoordinatorNotAvailable)
	} else if g.isLinked() && !fromLink {
		epoch := epochValue{number: g.epoch.number, inputHash: g.epoch.inputHash}
		g.Write(format.ShareEpoch, "", epoch.encode(), out)
	}

	reset := func(keys []sharestate.Key, stateEpoch int32) kmsg.Request {
		return sharestate.ResetRequest(keys, stateEpoch, startOffsets)
	}
	finish := func(err error, _ shard.EventTime, out *shard.Output) { r.finish(resp, err, out) }
	out.AfterReplay(func(_ shard.EventTime, out *shard.Output) {
		g := gs.ByID[r.group]
		g.initializeState(g.topics.withTopicsOf(keys, gs.shard.Image), keys, reset, finish, out)
	}, at)
	return nil
}

// parseStartOffsets returns the valid partitions of a request with their offsets, and the response for the
// case that they are reset. If a partition is repeated, its last offset counts.
func (gs *Groups) parseStartOffsets(group string, body *kmsg.AlterShareGroupOffsetsRequest) (
	resp *kmsg.AlterShareGroupOffsetsResponse, keys []sharestate.Key, startOffsets map[sharestate.Key]record.Offset,
) {
	resp = &kmsg.AlterShareGroupOffsetsResponse{Version: body.Version}
	startOffsets = map[sharestate.Key]record.Offset{}
	fence, fromLink := linkwire.FenceOf(body)
	for _, requested := range body.Topics {
		result := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: requested.Topic}
		t, exists := gs.shard.Image.Topic(requested.Topic)
		if exists {
			result.TopicID = t.ID
		}
		for _, p := range requested.Partitions {
			var err error
			switch {
			case !shard.ValidPartition(t, p.Partition):
				err = metadata.ErrUnknownTopic
			case fromLink && !t.Mirror.Follows(fence.Link):
				err = fence.CheckTopic(t)
			case p.StartOffset < -1:
				err = validate.InvalidRequest("the start offset is below -1")
			default:
				k := sharestate.Key{Group: group, TopicID: t.ID, Partition: p.Partition}
				if _, repeated := startOffsets[k]; !repeated {
					keys = append(keys, k)
				}
				startOffsets[k] = record.Offset(p.StartOffset)
			}
			result.Partitions = append(result.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: wire.Code(err), ErrorMessage: wire.Message(err),
			})
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp, keys, startOffsets
}
