package share

// This file limits the share sessions of the broker, of each client and of each connection. A session may name
// partitions that do not exist, so their number is limited too.

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
)

const (
	maxSessionsConfig     = "group.share.max.share.sessions"
	maxBrokerEntries      = 1_000_000
	maxConnectionSessions = 100 // a consumer needs one
	maxConnectionEntries  = 100_000
)

// The kinds of scope, narrowest first.
const (
	connectionScope = iota
	clientScope
	brokerScope
	scopeKinds
)

// A scope is a set of sessions with a common limit.
type scope struct {
	kind   int
	client string // a principal, with its address if it is anonymous
	conn   uint64
}

type usage struct{ sessions, entries int64 }

func (u usage) plus(v usage) usage { return usage{u.sessions + v.sessions, u.entries + v.entries} }

func scopesOf(r *request) [scopeKinds]scope {
	client := r.client.Principal.String()
	if r.client.Principal == wire.Anonymous {
		client += " at " + r.client.ClientHost
	}
	return [...]scope{{connectionScope, client, r.caller.Conn}, {kind: clientScope, client: client}, {kind: brokerScope}}
}

// limits returns the limits of a scope on sessions and on entries, given its usage.
func (c *sessionCache) limits(s scope, used usage) []health.Limit {
	allowed := usage{c.m.broker.Int(maxSessionsConfig), maxBrokerEntries}
	owner, nextStep := "the broker", "stop some share consumers, or raise "+maxSessionsConfig+" and restart the broker"
	switch s.kind {
	case clientScope:
		allowed = usage{max(allowed.sessions-allowed.sessions/4, 1), allowed.entries * 3 / 4}
		owner = s.client
	case connectionScope:
		allowed = usage{maxConnectionSessions, maxConnectionEntries}
		owner, nextStep = "one connection of "+s.client, "give each share consumer its own connection"
	}
	return []health.Limit{
		{Name: "share sessions of " + owner, Used: used.sessions, Max: allowed.sessions, NextStep: nextStep},
		{Name: "partitions in the share sessions of " + owner, Used: used.entries, Max: allowed.entries, NextStep: "subscribe to fewer topics"},
	}
}

// checkLimits returns an error unless a request may add partitions to s, which is nil or is replaced if epoch is
// openEpoch.
func (c *sessionCache) checkLimits(r *request, s *session, epoch int32, named []storage.LogID) error {
	added := usage{entries: int64(len(named))}
	var scopes [scopeKinds]scope
	if epoch == openEpoch {
		scopes, added.sessions = scopesOf(r), 1
	} else {
		scopes = s.scopes
		for _, id := range named {
			if s.byLog[id] != nil {
				added.entries--
			}
		}
	}
	if added == (usage{}) {
		return nil
	}
	for kind, sc := range scopes {
		used := c.usage[sc].plus(added)
		if epoch == openEpoch && s != nil && s.scopes[kind] == sc {
			used = used.plus(usage{-1, -int64(len(s.entries))})
		}
		for _, l := range c.limits(sc, used) {
			if l.Used > l.Max {
				return fmt.Errorf("%w: the %s are limited to %d; %s", wire.ErrShareSessionLimit, l.Name, l.Max, l.NextStep)
			}
		}
	}
	return nil
}

// charge changes the usage of a session's scopes.
func (c *sessionCache) charge(s *session, change usage) {
	for _, sc := range s.scopes {
		if used := c.usage[sc].plus(change); used.sessions > 0 {
			c.usage[sc] = used
		} else {
			delete(c.usage, sc)
		}
	}
}

// Limits returns the use of each limit on share sessions by its largest user.
func (m *Manager) Limits() (limits []health.Limit) {
	c := &m.sessions
	if len(c.byMember) == 0 {
		return nil
	}
	for kind := range scopeKinds {
		var most usage
		var bySessions, byEntries scope
		for s := c.all.Front(); s != nil; s = s.link.Next() {
			used := c.usage[s.scopes[kind]]
			if used.sessions >= most.sessions {
				most.sessions, bySessions = used.sessions, s.scopes[kind]
			}
			if used.entries >= most.entries {
				most.entries, byEntries = used.entries, s.scopes[kind]
			}
		}
		limits = append(limits, c.limits(bySessions, most)[0], c.limits(byEntries, most)[1])
	}
	return limits
}
