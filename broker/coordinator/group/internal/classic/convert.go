package classic

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Members returns the members in the order in which they joined.
func (g *Group) Members() (members []MemberInfo) {
	for _, m := range g.members {
		members = append(members, m.MemberInfo)
	}
	return members
}

// RejectDeferred makes the members with a deferred request rejoin, because a consumer group replaces g.
func (g *Group) RejectDeferred(out *shard.Output) {
	for _, m := range g.members {
		m.failPendingJoin(m.ID, wire.ErrRebalanceInProgress, out)
		m.failDeferredSync(wire.ErrRebalanceInProgress, out)
	}
}

// Downgrade creates the group v in place of a consumer group, whose tombstones are in out, and starts a rebalance.
// It fails if the records exceed one batch, and the caller must then discard them.
func (gs *Groups) Downgrade(old *shard.Base, v *kmsg.GroupMetadataValue, at shard.EventTime, out *shard.Output) (ok bool) {
	if err := gs.create(old.ID, v, at, out); err != nil {
		return false
	}
	if !gs.shard.FitsBatch(out.Records) {
		gs.remove(old.ID)
		return false
	}
	g := gs.ByID[old.ID]
	g.Log(out, slog.LevelInfo, "downgrading consumer group to the classic protocol", slog.Int("members", len(g.members)))
	g.Rebalances = old.Rebalances
	g.prepareRebalance(rebalanceCause{reason: "the last member of the consumer protocol left"}, at, out)
	g.removeIfUnused()
	return true
}

// create creates a stable or empty classic group from v, in place of a group of another
// type. It starts the members' sessions and appends the group's record.
func (gs *Groups) create(id string, v *kmsg.GroupMetadataValue, at shard.EventTime, out *shard.Output) error {
	v.Version = valueVersion
	g, err := decodeGroup(gs, id, v.AppendTo(nil))
	if err != nil {
		return err
	}
	g.serving = true
	gs.Put(id, g)
	for _, m := range g.members {
		m.renewSession(at)
	}
	g.appendRecord(g.encodeRecord(), out)
	return nil
}
