package group

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).deleteGroups, coordination.Routing[*kmsg.DeleteGroupsRequest, *kmsg.DeleteGroupsResponse]{
		Key: func(r *kmsg.DeleteGroupsRequest) (string, error) { return r.Groups[0], nil },
		Split: func(r *kmsg.DeleteGroupsRequest) []*kmsg.DeleteGroupsRequest {
			unique := *r
			unique.Groups = uniqueIDs(r.Groups)
			return coordination.SplitBy(&unique, func(r *kmsg.DeleteGroupsRequest) *[]string { return &r.Groups })
		},
		Merge: func(whole, part *kmsg.DeleteGroupsResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
	})
}

// uniqueIDs returns the first occurrence of each id.
func uniqueIDs(ids []string) (unique []string) {
	seen := make(map[string]bool, len(ids))
	for _, id := range ids {
		if !seen[id] {
			seen[id] = true
			unique = append(unique, id)
		}
	}
	return unique
}

// deleteGroups handles DeleteGroups. Each group succeeds or fails on its own.
func (s *Shard) deleteGroups(c wire.Caller, _ *wire.Request, body *kmsg.DeleteGroupsRequest, at Moment, out *Out) {
	// The runtime passes one group at a time, though its id may be repeated.
	ids := uniqueIDs(body.Groups)
	if len(ids) == 1 && s.share.byID[ids[0]] != nil {
		s.deleteShareGroup(c, body, at, out)
		return
	}
	resp := kmsg.NewPtrDeleteGroupsResponse()
	resp.Version = body.Version
	for _, id := range ids {
		result := kmsg.NewDeleteGroupsResponseGroup()
		err := s.deleteGroup(id, out)
		result.Group, result.ErrorCode, result.ErrorMessage = id, wire.Code(err), wire.Message(err)
		resp.Groups = append(resp.Groups, result)
	}
	out.reply(c, resp)
}

// deleteGroup appends the tombstones of an empty group and its offsets.
func (s *Shard) deleteGroup(id string, out *Out) error {
	// A simpleGroup stands for an id without a group, which exists only if it has offsets.
	g := s.lookupOrSimple(id)
	switch {
	case g == simpleGroup{exists: false}:
		return wire.ErrGroupNotFound
	case g.summary().state != stateEmpty:
		return wire.ErrNonEmptyGroup
	}
	g.tombstone(out)
	s.tombstoneAllOffsets(id, out)
	out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "group deleted", Attrs: []slog.Attr{slog.String("group", id)}})
	return nil
}
