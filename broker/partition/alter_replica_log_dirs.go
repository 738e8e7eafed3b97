package partition

// AlterReplicaLogDirs (KIP-113) moves a replica to another data directory of its broker. This file queues the
// moves, and the mover (move.go) runs them one at a time.
//
// A partition can have a running move (mover.current) and a queued one (queuedMove, in its lazily allocated
// state p.rare). A new request replaces the queued move and cancels the running one. The exception is a
// running move that has already asked the controller to record its new directory (mover.isAssigning). That one
// always completes, and the new move follows it.

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// Move queues a move of a replica to a directory, in place of any earlier one. A move to the present
// directory only cancels the earlier ones.
func (t *Table) Move(id storage.LogID, to job.Dir, at Moment, out *Out) error {
	p := t.partition(id)
	target := t.dirs[to]
	mv := &t.mover
	switch {
	case p == nil:
		return metadata.ErrReplicaNotAvailable
	// The replica is already being copied to the target, so only a later move in the queue is cancelled.
	case mv.isMoving(p) && mv.current.target == target:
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
	if err := mv.checkFeasible(m, at.Now); err != nil && p.dir != to {
		return fmt.Errorf("%w: %w", wire.ErrStorage, err)
	}

	// Cancel the earlier moves, as far as that is possible.
	p.unqueueMove()
	if !mv.isAssigning(p) {
		mv.cancel(p, out)
	}
	// After a move that cannot be cancelled, even a return to the present directory needs a move.
	if p.dir != to || mv.isAssigning(p) {
		// A partition with a queuedMove, even a cancelled one, is in the queue already.
		if p.ensureRare().queuedMove == nil {
			mv.queue = append(mv.queue, p)
		}
		p.rare.queuedMove = m
		mv.wakeAt = at.Now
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

// pendingMoves iterates over the current move and those in the queue.
func (mv *mover) pendingMoves(yield func(*move) bool) {
	if mv.current != nil && !yield(mv.current) {
		return
	}
	for _, p := range mv.queue {
		if m := p.rare.queuedMove; m.target != nil && !yield(m) {
			return
		}
	}
}
