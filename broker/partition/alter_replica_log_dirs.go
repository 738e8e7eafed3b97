package partition

// The queue of moves between data directories that AlterReplicaLogDirs requests. move.go runs them.

import (
	"fmt"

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
	// The replica is already being copied to the target, so only a later move in the queue is cancelled.
	case mv.moves(p) && mv.current.target == target:
		p.unqueueMove()
		return nil
	// A move back to the present directory needs neither of the checks below.
	case p.dir == to:
	case t.image.FeatureLevel() < metadata.LevelLogDirs:
		return fmt.Errorf("%w: moving a replica needs %s %d", metadata.ErrUnsupportedLevel, metadata.FeatureName, metadata.LevelLogDirs)
	case target.Space.Total() > 0 && p.view.Size() >= target.Space.Usable():
		return fmt.Errorf("the replica does not fit into %s: %w", target.Path, storage.ErrNoSpace)
	}
	m := &move{partition: p, target: target}
	// obstacle checks that the log is intact and that the target directory is usable.
	if err := mv.obstacle(m, at.Now); err != nil && p.dir != to {
		return fmt.Errorf("%w: %w", wire.ErrStorage, err)
	}
	// A move that has already asked the controller for the new directory (hasLeft) cannot be cancelled. It
	// completes, and the new move is queued even if it leads back to the present directory.
	if p.unqueueMove(); !mv.hasLeft(p) {
		mv.cancel(p, out)
	}
	if p.dir != to || mv.hasLeft(p) {
		// A partition is in the queue exactly while it has a queuedMove, even a cancelled one.
		if p.extra().queuedMove == nil {
			mv.queue = append(mv.queue, p)
		}
		p.rare.queuedMove, mv.wakeAt = m, at.Now
	}
	return nil
}

// unqueueMove cancels the partition's move that has not begun, if it has one. The move stays in the queue
// with a nil target, and is skipped when its turn comes.
func (p *Partition) unqueueMove() {
	if p.rare != nil && p.rare.queuedMove != nil {
		p.rare.queuedMove.target = nil
	}
}

// pending iterates over the current move and those in the queue.
func (mv *mover) pending(yield func(*move) bool) {
	if mv.current != nil && !yield(mv.current) {
		return
	}
	for _, p := range mv.queue {
		if m := p.rare.queuedMove; m.target != nil && !yield(m) {
			return
		}
	}
}
