package shard

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	Register((*Shard).deleteGroups, coordination.Routing[*kmsg.DeleteGroupsRequest, *kmsg.DeleteGroupsResponse]{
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
func (s *Shard) deleteGroups(c wire.Caller, _ *wire.Request, body *kmsg.DeleteGroupsRequest, at EventTime, out *Output) {
	// The runtime passes one group at a time, though its id may be repeated.
	ids := uniqueIDs(body.Groups)
	if len(ids) == 1 {
		if g, ok := s.Lookup(ids[0]).(DeferredDeleter); ok {
			g.Delete(c, body, at, out)
			return
		}
	}
	resp := &kmsg.DeleteGroupsResponse{Version: body.Version}
	for _, id := range ids {
		result := kmsg.NewDeleteGroupsResponseGroup()
		err := s.deleteGroup(id, out)
		result.Group, result.ErrorCode, result.ErrorMessage = id, wire.Code(err), wire.Message(err)
		resp.Groups = append(resp.Groups, result)
	}
	at.Budget.Spend(ItemsPerRecord * len(out.Records))
	out.Reply(c, resp)
}

// deleteGroup appends the tombstones of an empty group and its offsets.
func (s *Shard) deleteGroup(id string, out *Output) error {
	g := s.LookupOrSimple(id)
	switch {
	case g == SimpleGroup{Exists: false}:
		return wire.ErrGroupNotFound
	case g.Summary().State != StateEmpty:
		return wire.ErrNonEmptyGroup
	}
	g.Tombstone(out)
	s.Offsets.TombstoneAll(id, out)
	out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelInfo, Text: "group deleted", Attrs: []slog.Attr{slog.String("group", id)}})
	return nil
}

// DeferredDeleter is a group with state outside the shard, which responds to DeleteGroups itself.
type DeferredDeleter interface {
	Delete(c wire.Caller, body *kmsg.DeleteGroupsRequest, at EventTime, out *Output)
}

// ExpireEmptyGroups starts the periodic deletion of p's groups that have neither members nor offsets.
func (s *Shard) ExpireEmptyGroups(p Protocol, at EventTime) {
	s.Timers.Add(at.Now.Add(max(s.Config.RetentionCheck, time.Second)), &emptyGroupCheck{shard: s, protocol: p})
}

type emptyGroupCheck struct {
	shard    *Shard
	protocol Protocol
	sweep    component.Sweep
}

func (check *emptyGroupCheck) Fire(at EventTime, out *Output) {
	s, p := check.shard, check.protocol
	if s.PostponeIfClockUnverified(check, at) {
		return
	}
	ended := s.Sweep(&check.sweep, check, at, out, func(id string) bool {
		g := p.Lookup(id)
		if g == nil || g.HasMembers() || s.Offsets.Has(id) {
			return true
		}
		// Leave room in the batch for the records of other timers.
		if len(out.Records) > MaxExpiryRecords || BatchBytes(out.Records) > s.Config.MaxRecordBytes/2 {
			return false
		}
		g.Tombstone(out)
		return true
	})
	if ended {
		s.ExpireEmptyGroups(p, at)
	}
}
