package partition

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// Move queues a move of a replica to a directory, in place of any earlier one (KIP-113). A move to
// the replica's present directory only cancels.
func (t *Table) Move(id storage.LogID, to job.Dir, at Moment, out *Out) error {
	p, target, mv := t.partition(id), t.dirs[to], &t.mover
	switch {
	case p == nil:
		return metadata.ErrReplicaNotAvailable
	case mv.moves(p) && mv.current.target == target:
		mv.dequeue(p)
		return nil
	case p.dir == to:
	case t.image.FeatureLevel() < metadata.LevelLogDirs:
		return fmt.Errorf("%w: moving a replica needs %s %d", metadata.ErrUnsupportedLevel, metadata.FeatureName, metadata.LevelLogDirs)
	case target.Space.Total() > 0 && p.view.Size() >= target.Space.Usable():
		return fmt.Errorf("the replica does not fit into %s: %w", target.Path, storage.ErrNoSpace)
	}
	m := &move{partition: p, target: target}
	if err := mv.obstacle(m, at.Now); err != nil && p.dir != to {
		return fmt.Errorf("%w: %w", wire.ErrStorage, err)
	}
	if mv.dequeue(p); !mv.hasLeft(p) {
		mv.cancel(p, out)
	}
	if p.dir != to || mv.hasLeft(p) {
		mv.queue, mv.wakeAt = append(mv.queue, m), at.Now
	}
	return nil
}

// pending iterates over the current move and those in the queue.
func (mv *mover) pending(yield func(*move) bool) {
	if mv.current == nil || yield(mv.current) {
		slices.Values(mv.queue)(yield)
	}
}
