package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// LeaderLog is a snapshot of a log that this broker leads, for a reader outside the table.
type LeaderLog struct {
	Start, HighWatermark, LastStable record.Offset
	View                             storage.View
	Aborted                          storage.AbortIndex
	// LacksRoom means that a disk with replicas of this broker has no space to spare for writes that no user has asked for.
	LacksRoom bool
}

// LeaderLog returns the log of a partition that this broker leads in the given leader epoch. Like ReadLocal, it does
// not check that the broker is still the leader. Table.LogChanged reports when the result may have changed.
func (t *Table) LeaderLog(id storage.LogID, epoch record.LeaderEpoch) (LeaderLog, error) {
	p, err := t.catalog.FindByID(id.Topic, id.Partition)
	if err != nil {
		return LeaderLog{}, err
	}
	r := &p.Replica
	if !r.IsActiveLeader() || r.Epoch() != epoch {
		return LeaderLog{}, replica.ErrNotLeader
	}
	return LeaderLog{
		Start:         p.LogStart(),
		HighWatermark: r.HighWatermark(),
		LastStable:    p.LastStable(),
		View:          p.View,
		Aborted:       p.Producers.Aborted(),
		LacksRoom:     slices.ContainsFunc(t.catalog.Dirs, lacksRoom),
	}, nil
}

func lacksRoom(d *local.Directory) bool { return d.Online() && d.Replicas > 0 && d.Space.LacksRoom() }
