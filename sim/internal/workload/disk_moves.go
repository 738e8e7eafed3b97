package workload

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/ops"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// diskMoves moves replicas between the disks of their nodes, and checks that all moves end.
func diskMoves(s *Set) hooks {
	cfg := &s.Config.Disks
	// More is the number of a node's disks beside the first, and MoveMillis the longest pause between moves.
	if cfg.More == 0 || cfg.MoveMillis == 0 {
		return hooks{}
	}
	var mover *ops.DirMover
	h := hooks{
		start: func() {
			conns := s.connect(0, diskMoveConnections, s.requestTimeout())
			mover = ops.NewDirMover(conns, s.schedule.ForClient("disk-mover"), cluster.Millis(cfg.MoveMillis))
			s.background = append(s.background, mover)
		},
		verify: s.AwaitMoves,
		count: func(counts map[string]int64) {
			if mover != nil {
				counts["operator: move between disks"] += mover.Accepted
			}
		},
	}
	if cfg.MoveBytesPerSecond > 0 {
		h.settings = []metadata.Config{cluster.Setting("replica.alter.log.dirs.io.max.bytes.per.second", cfg.MoveBytesPerSecond)}
	}
	return h
}

// AwaitMoves waits until no replica is moving between disks. The run is stuck if the number of moves
// does not fall within HealLimit.
func (s *Set) AwaitMoves() {
	pending := func() (moves int) {
		for _, m := range s.Machines {
			if m.Node != nil {
				for _, d := range m.Node.Sample(0).Dirs {
					moves += d.FutureReplicas
				}
			}
		}
		return moves
	}
	for before := pending(); before > 0 && !s.LivenessWaived(); before = pending() {
		progressed := s.RunUntil(cluster.HealLimit, s.RateLimited(func() bool { return pending() < before }))
		if !progressed && !s.LivenessWaived() {
			s.LivenessFailure = "moves between disks do not end"
			return
		}
	}
}
