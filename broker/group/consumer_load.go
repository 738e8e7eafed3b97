package group

import (
	"log/slog"
	"maps"
	"slices"
)

// onLoaded runs when a new coordinator has replayed its partition of __consumer_offsets. It repairs the consumer groups
// (KIP-848) that the log has left inconsistent, and starts their members' sessions.
func (t *consumerGroups) onLoaded(s *Shard, at Moment, out *Out) {
	for _, id := range slices.Sorted(maps.Keys(*t)) {
		g := (*t)[id]
		conflicting := g.reindex()
		// A conversion between a classic group and a consumer group may have left records of both. Keep the consumer
		// group if it has members, and otherwise the classic group.
		if s.classic[id] != nil {
			g.log(out, slog.LevelWarn, "removing duplicate of a group recorded as both classic and consumer")
			if !g.hasMembers() {
				g.tombstone(out)
				continue
			}
			out.Records = append(out.Records, Record{Key: encodeClassicKey(id)})
		}
		g.tombstoneUnused(out)
		if len(conflicting) > 0 {
			g.log(out, slog.LevelError, "fencing members that share a partition or instance id", slog.Int("members", len(conflicting)))
			g.fenceMembers(conflicting, at, out)
		}
		for _, m := range g.members {
			g.renewDeadlines(m, at)
		}
		// The retention of an empty group's offsets counts from its last epoch record, which the last
		// member's departure wrote. If that time is unknown, startOffsetCleanup counts from now.
		if !g.hasMembers() && g.epochTimestamp > 0 {
			s.markEmpty(id, Moment{Wall: g.epochTimestamp})
		}
		// Topics may have changed since the records were written, so the next heartbeat checks them.
		g.topicsStale, g.regexesStale = true, true
		// If all members use the classic protocol, the scheduled check converts the group to a classic one.
		if g.numClassicMembers > 0 {
			g.scheduleDowngrade(at)
		}
	}
	// Start the periodic deletion of groups without members and offsets.
	s.timers.Add(at.Now.Add(s.emptyCheckInterval()), emptyGroupCheck{})
}

// reindex ends loading by rebuilding owners and staticMemberIDs from the members. It returns the
// members that still share a partition or an instance id: none, unless the log lost records.
func (g *consumerGroup) reindex() (conflicting []*consumerMember) {
	g.loading = false
	g.owners = map[partition]string{}
	g.staticMemberIDs = map[string]string{}
	conflicts := map[string]bool{}
	for _, m := range g.members {
		m.assigned.union(m.revoking).each(func(p partition) bool {
			if other, ok := g.owners[p]; ok {
				conflicts[other], conflicts[m.id] = true, true
			}
			g.owners[p] = m.id
			return true
		})
		if m.instance != nil {
			if other, ok := g.staticMemberIDs[*m.instance]; ok {
				conflicts[other], conflicts[m.id] = true, true
			}
			g.staticMemberIDs[*m.instance] = m.id
		}
	}
	for _, m := range g.members {
		if conflicts[m.id] {
			conflicting = append(conflicting, m)
		}
	}
	return conflicting
}

// tombstoneUnused deletes the target assignments and regular expressions that belong to no
// member. Older releases and partly committed decisions can leave them in the log.
func (g *consumerGroup) tombstoneUnused(out *Out) {
	for _, id := range slices.Sorted(maps.Keys(g.targetAssignments)) {
		if g.membersByID[id] == nil {
			out.Records = append(out.Records, consumerKey{targetAssignmentKey, g.id, id}.tombstone())
		}
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		if g.regexCounts[regex] == 0 {
			out.Records = append(out.Records, consumerKey{regexKey, g.id, regex}.tombstone())
		}
	}
}
