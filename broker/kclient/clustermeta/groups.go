package clustermeta

import (
	"cmp"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
)

// AllShards selects every group that a broker coordinates.
const AllShards = -1

// ListGroups returns a coordinator's groups with their types and states. A shard is a partition of __consumer_offsets.
// Only pawl can list one, and then the list is linearizable.
func ListGroups(c *kclient.Client, coordinator, shard int32) (groups []*kclient.Group, err error) {
	req := kmsg.NewPtrListGroupsRequest()
	if shard != AllShards {
		backupwire.SetShard(&req.UnknownTags, shard)
	}
	resp, err := kclient.Send[*kmsg.ListGroupsResponse](c, coordinator, req)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		groups = append(groups, &kclient.Group{
			ID: g.Group, Type: cmp.Or(strings.ToLower(g.GroupType), kclient.Classic), Coordinator: coordinator,
			Description: kclient.Description{State: g.GroupState},
		})
	}
	return groups, kerr.ErrorForCode(resp.ErrorCode)
}

// WriteOffsets sets the offsets of a group without members. They get no leader epochs, since those of a partition's copy
// start again.
func WriteOffsets(a kclient.Admin, group string, share bool, offsets []kclient.GroupOffset) error {
	node, err := a.FindCoordinator(a.Node, group)
	switch {
	case err != nil:
		return err
	case share:
		return a.AlterShareOffsets(node, group, offsets)
	}
	return a.Commit(node, kclient.Committer{Group: group, Generation: -1}, offsets)
}

// HasMembers reports whether WriteOffsets has failed because the group is in use.
func HasMembers(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.RebalanceInProgress)
}
