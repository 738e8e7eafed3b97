package session

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Group is the owner of a Table.
type Group interface {
	// Identify describes a member. It returns false if the shard does not have the group, or the group the member.
	Identify(id string) (member shard.Identity, epoch int32, ok bool)
	// Expire removes members, sorted by id, with three tombstones each. cause is for the rebalance history.
	Expire(ids []string, cause wire.Rebalance, at shard.EventTime, out *shard.Output)
}

// Table holds the sessions of one group. D is the protocol's other transient state of a member.
type Table[D any] struct {
	// ByMember has the sessions. Deleting an entry ends its session.
	ByMember map[string]*Session[D]

	group     Group
	base      *shard.Base
	resources string
}

// NewTable returns a table without sessions. resources names what the members revoke, for the log.
func NewTable[D any](g Group, base *shard.Base, resources string) *Table[D] {
	return &Table[D]{ByMember: map[string]*Session[D]{}, group: g, base: base, resources: resources}
}

// Session holds the deadlines of a member, which is removed when any of them passes. A deadline that does not
// apply is Never. After moving one earlier, call Renew or Schedule.
type Session[D any] struct {
	Data D

	RevokeDeadline clock.Instant // for a pending revocation
	JoinDeadline   clock.Instant // for the JoinGroup of a classic member that was told to rejoin
	SyncDeadline   clock.Instant // for the SyncGroup of a classic member that has joined
	expiresAt      clock.Instant // the end of the session timeout

	table      *Table[D]
	member     string
	alarm      shard.Alarm
	newestConn uint64
}

// Open returns a member's session, which it creates if necessary. The member's records need not have been replayed.
func (t *Table[D]) Open(id string) *Session[D] {
	s := t.ByMember[id]
	if s == nil {
		s = &Session[D]{
			table: t, member: strings.Clone(id),
			RevokeDeadline: clock.Never, JoinDeadline: clock.Never, SyncDeadline: clock.Never, expiresAt: clock.Never,
		}
		t.ByMember[s.member] = s
	}
	return s
}

// Renew restarts the session timeout.
func (s *Session[D]) Renew(timeout time.Duration, at shard.EventTime) {
	s.expiresAt = s.table.base.Shard.MemberDeadline(timeout, at)
	s.Schedule(at)
}

// Schedule makes the session's timer fire by its earliest deadline.
func (s *Session[D]) Schedule(at shard.EventTime) {
	s.alarm.Set(s.table.base.Shard, s, s.deadline(), at)
}

// WillExpire reports whether the session has a timeout, and a timer for its earliest deadline.
func (s *Session[D]) WillExpire(at shard.EventTime) bool {
	return s.expiresAt != clock.Never && s.alarm.Covers(max(s.deadline(), at.Now)+1)
}

func (s *Session[D]) deadline() clock.Instant {
	return min(s.expiresAt, s.RevokeDeadline, s.JoinDeadline, s.SyncDeadline)
}

// UseConn notes the connection of a request that has updated the member. Connection ids increase.
func (s *Session[D]) UseConn(c wire.Caller) { s.newestConn = max(s.newestConn, c.Conn) }

// IsOldConn reports whether the member has used a newer connection. A join from an older one may have been overtaken
// by its retry, so the member may own resources although the join reports none. s may be nil.
func (s *Session[D]) IsOldConn(c wire.Caller) bool { return s != nil && c.Conn < s.newestConn }

// IsSameConn reports whether the member's last update came on this connection, so that no response has been lost
// since. s may be nil.
func (s *Session[D]) IsSameConn(c wire.Caller) bool { return s != nil && c.Conn == s.newestConn }

// Fire expires the group's overdue members if one of the session's deadlines has passed.
func (s *Session[D]) Fire(at shard.EventTime, out *shard.Output) {
	t := s.table
	if t.ByMember[s.member] != s || !s.alarm.Take(at) {
		return
	}
	switch _, _, ok := t.group.Identify(s.member); {
	case !ok: // the member's records were never replayed
		delete(t.ByMember, s.member)
	case at.Now < s.deadline():
		s.Schedule(at)
	default:
		t.expire(at, out)
	}
}

// overdue returns the sorted ids of the members with a deadline that has passed.
func (t *Table[D]) overdue(at shard.EventTime) (ids []string) {
	for id, s := range t.ByMember { //pawl:unordered sorted below
		if _, _, ok := t.group.Identify(id); ok && at.Now >= s.deadline() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// expire removes overdue members until out has half a batch, or too many records, and leaves the rest to the next
// Wake. The byte limit does not apply to the first records, so that expiry always makes progress.
func (t *Table[D]) expire(at shard.EventTime, out *shard.Output) {
	const tombstonesPerMember, keyOverhead = 3, 6
	size := shard.BatchBytes(out.Records)
	var expired []string
	var cause wire.Rebalance
	for _, id := range t.overdue(at) {
		s := t.ByMember[id]
		size += tombstonesPerMember * (shard.SingleRecordBatchOverhead + keyOverhead + len(t.base.ID) + len(id))
		records := len(out.Records) + tombstonesPerMember*len(expired)
		if records > shard.MaxExpiryRecords || records > 0 && size > t.base.Shard.Config.MaxRecordBytes/2 {
			s.alarm = shard.Alarm{}
			s.alarm.Set(t.base.Shard, s, at.Now+1, at)
			continue
		}
		member, epoch, _ := t.group.Identify(id)
		t.base.Log(out, slog.LevelInfo, s.reason(at), append(member.Attrs(), slog.Int("epoch", int(epoch)))...)
		if len(expired) == 0 {
			cause = member.Cause(s.reason(at))
		}
		expired = append(expired, id)
		delete(t.ByMember, id)
	}
	if len(expired) > 1 {
		cause = wire.Rebalance{Reason: fmt.Sprintf("%s, and %d more", cause.Reason, len(expired)-1)}
	}
	if len(expired) > 0 {
		t.group.Expire(expired, cause, at, out)
	}
}

func (s *Session[D]) reason(at shard.EventTime) string {
	switch {
	case at.Now >= s.expiresAt:
		return "member session expired"
	case at.Now >= s.RevokeDeadline:
		return "member did not revoke " + s.table.resources + " within the rebalance timeout"
	case at.Now >= s.JoinDeadline:
		return "member did not rejoin within the rebalance timeout"
	}
	return "member timed out before SyncGroup"
}
