package share

import (
	"fmt"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
)

// The special share session epochs.
const (
	openEpoch  = 0
	closeEpoch = -1
)

type memberKey struct{ group, member string }

// A session is the set of partitions that one member of a share group fetches from this broker (KIP-932). A fetch
// acquires records, which locks them for the member. The locks are not in the session, but in each share partition's
// window, which holds the delivery state of its records.
type session struct {
	memberKey
	conn    uint64 // the connection that opened it, or that resumed it
	scopes  [scopeKinds]scope
	epoch   int32 // of the next request
	entries []*entry
	byLog   map[storage.LogID]*entry
	next    int      // the position in entries at which the next fetch begins, so that partitions take turns
	fetch   *request // the fetch that may still acquire records, or nil
	link    list.Link[session]
	// retainUntil is when the session ends unless its member resumes it on another connection. It is 0 unless
	// this broker has closed conn; see Manager.RetainSessions.
	retainUntil clock.Instant
}

// An entry is one partition of a session.
type entry struct {
	session *session
	log     storage.LogID
	// partition is nil until a fetch has opened the share partition. The entry is then in its list of entries.
	partition *sharePartition
	link      list.Link[entry]
	// attachedSeq is the sequence number that the manager had reached when partition was set. The group's offsets may
	// have been reset before the member joined, which would make the loaded state stale. So the entry acquires no
	// records until a call to the share coordinator with a higher number has succeeded; see persister.validate.
	attachedSeq uint64
}

func (e *entry) attach(p *sharePartition, seq uint64) {
	e.partition, e.attachedSeq = p, seq
	p.entries.PushBack(e, &e.link)
}

func (e *entry) detach() {
	e.partition.entries.Remove(&e.link)
	e.partition = nil
}

// sessionCache holds the share sessions. Unlike fetch sessions they are never evicted.
type sessionCache struct {
	m        *Manager
	byMember map[memberKey]*session
	all      list.List[session]         // oldest first
	usage    map[scope]usage            // of the scopes that have sessions
	retained clock.Deadlines[memberKey] // may include sessions that have been resumed or closed
}

// begin returns the session of a request and advances its epoch. named has the partitions that the request
// is about to add to it.
func (c *sessionCache) begin(r *request, epoch int32, named []storage.LogID) (*session, error) {
	s := c.byMember[r.memberKey]
	switch {
	case epoch != openEpoch && s == nil:
		return nil, wire.ErrShareSessionNotFound
	case epoch != openEpoch && epoch != closeEpoch && epoch != s.epoch:
		return nil, fmt.Errorf("%w: %d, want %d", wire.ErrShareSessionEpoch, epoch, s.epoch)
	}
	if err := c.checkLimits(r, s, epoch, named); err != nil {
		c.m.stats.SessionsRejected++
		return nil, err
	}
	if epoch == openEpoch {
		if s != nil {
			// Locks belong to the member, so they survive. The old connection no longer matters.
			assert.Reached("share: session replaced")
			c.remove(s)
		}
		s = &session{memberKey: r.memberKey, conn: r.caller.Conn, scopes: scopesOf(r), byLog: map[storage.LogID]*entry{}}
		c.byMember[s.memberKey] = s
		c.charge(s, usage{sessions: 1})
		c.all.PushBack(s, &s.link)
	}
	if s.retainUntil != 0 && r.caller.Conn != s.conn {
		s.conn, s.retainUntil = r.caller.Conn, 0
	}
	s.epoch = s.epoch%math.MaxInt32 + 1 // wraps around to 1
	return s, nil
}

// add adds a partition to a session, and reports whether it is new.
func (c *sessionCache) add(s *session, id storage.LogID) bool {
	if s.byLog[id] != nil {
		return false
	}
	e := &entry{session: s, log: id}
	s.byLog[id] = e
	s.entries = append(s.entries, e)
	c.charge(s, usage{entries: 1})
	return true
}

// forget removes partitions from a session. The member keeps its locks on them.
func (c *sessionCache) forget(s *session, ids []storage.LogID) {
	if len(ids) == 0 {
		return
	}
	for _, id := range ids {
		if e := s.byLog[id]; e != nil {
			delete(s.byLog, id)
			c.drop(e)
		}
	}
	s.entries = slices.DeleteFunc(s.entries, func(e *entry) bool { return s.byLog[e.log] == nil })
}

func (c *sessionCache) drop(e *entry) {
	c.charge(e.session, usage{entries: -1})
	if p := e.partition; p != nil {
		e.detach()
		c.m.partitions.touch(p) // the next Flush unloads p if it is unused now
	}
}

// remove ends a session without releasing its member's records.
func (c *sessionCache) remove(s *session) {
	c.m.requests.cancelFetch(s)
	for _, e := range s.entries {
		c.drop(e)
	}
	c.charge(s, usage{sessions: -1})
	delete(c.byMember, s.memberKey)
	c.all.Remove(&s.link)
}

// close ends a session, and releases the records that its member holds in the session's partitions.
func (c *sessionCache) close(s *session) {
	m := c.m
	held := func(locked *span) bool { return locked.owner == s.member }
	for _, e := range s.entries {
		// The entry need not be attached: the records may have been acquired in a session that this one replaced.
		if p, _ := m.partitions.find(s.group, e.log); p != nil {
			count := p.window.releaseLocks(held, m.groupConfig(s.group), &m.stats)
			m.stats.Released += count
			m.partitions.touch(p)
		}
	}
	c.remove(s)
}

func (c *sessionCache) connClosed(conn uint64) {
	for s := c.all.Front(); s != nil; {
		next := s.link.Next()
		switch {
		case s.conn == conn && s.retainUntil == 0:
			assert.Reached("share: session ended by a disconnection")
			c.close(s)
		case s.fetch != nil && s.fetch.caller.Conn == conn:
			c.m.requests.cancelFetch(s)
		}
		s = next
	}
}

func (c *sessionCache) retain(conn uint64, now clock.Instant) {
	for s := c.all.Front(); s != nil; s = s.link.Next() {
		if s.conn == conn && s.retainUntil == 0 {
			s.retainUntil = now.Add(c.m.groupConfig(s.group).lockDuration)
			c.retained.Add(s.retainUntil, s.memberKey)
		}
	}
}

// wake ends the retained sessions that were not resumed in time.
func (c *sessionCache) wake(now clock.Instant) {
	for c.retained.Next() <= now {
		key, _ := c.retained.PopDue(now)
		if s := c.byMember[key]; s != nil && s.retainUntil != 0 && s.retainUntil <= now {
			c.close(s)
		}
	}
}
