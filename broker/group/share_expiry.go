package group

import (
	"log/slog"
	"slices"
)

// expireUnused deletes the share groups that have had neither members nor topics since the previous expiry check. A
// group with state of an existing topic never expires: without its position it would skip or repeat records.
func (t *shareGroups) expireUnused(_ Moment, out *Out) {
	var expired []string
	for id, g := range t.byID { //pawl:unordered sorted below
		wasUnused := g.unused
		g.unused = !g.hasMembers() && len(g.topics) == 0 && t.changes[id] == nil
		if wasUnused && g.unused {
			expired = append(expired, id)
		}
	}
	slices.Sort(expired)
	for _, id := range expired {
		t.byID[id].tombstone(out)
		t.byID[id].log(out, slog.LevelInfo, "share group without members or topics expired")
	}
}
