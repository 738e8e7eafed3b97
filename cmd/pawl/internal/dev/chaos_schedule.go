package dev

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

type faultKind string

const (
	killFault      faultKind = "kill"
	stopFault      faultKind = "stop"
	pauseFault     faultKind = "pause"
	partitionFault faultKind = "partition"
)

// fault is one entry of a schedule.
type fault struct {
	kind     faultKind
	node     int           // index in cluster.nodes
	delay    time.Duration // since all nodes became ready
	duration time.Duration
}

func (f fault) String() string { return fmt.Sprintf("%s node %d for %v", f.kind, f.node+1, f.duration) }

func (f fault) endsProcess() bool { return f.kind == killFault || f.kind == stopFault }

// schedule is an endless sequence of faults. Every round has each kind once, so that a
// short run covers them all.
type schedule struct {
	rng      *rand.Rand
	nodes    int
	interval time.Duration
	kinds    []faultKind
	round    []faultKind // what is left of the current round
}

func newSchedule(seed uint64, nodes int, interval time.Duration, kinds []faultKind) *schedule {
	return &schedule{rng: rand.New(rand.NewPCG(seed, 0)), nodes: nodes, interval: interval, kinds: kinds}
}

func (s *schedule) next() fault {
	if len(s.round) == 0 {
		s.round = slices.Clone(s.kinds)
	}
	i := s.rng.IntN(len(s.round))
	f := fault{kind: s.round[i], node: s.rng.IntN(s.nodes), delay: s.randomDuration(), duration: s.randomDuration()}
	s.round = slices.Delete(s.round, i, i+1)
	return f
}

// randomDuration draws 50 to 150 percent of the interval.
func (s *schedule) randomDuration() time.Duration {
	return s.interval / 100 * time.Duration(50+s.rng.IntN(101))
}
