package shard

// This file has the work that visits every group of a shard, and so runs in slices.

import (
	"github.com/pawlbroker/pawl/broker/internal/component"
)

// ItemsPerRecord is what it costs the budget to encode, replay and append a record.
const ItemsPerRecord = 2

// Sweep runs the next slice of a pass over the shard's ids, like component.Sweep.Advance, and charges the budget for the
// records of visit. While the sweep is running, it schedules resume for the next slice.
func (s *Shard) Sweep(sweep *component.Sweep, resume Timer, at EventTime, out *Output, visit func(id string) (finished bool)) (ended bool) {
	ended = sweep.Advance(&s.IDs, at.Budget, func(id string) bool {
		before := len(out.Records)
		finished := visit(id)
		at.Budget.Spend(ItemsPerRecord * (len(out.Records) - before))
		return finished
	})
	if sweep.Running() {
		s.Timers.Add(at.NextSlice(), resume)
	}
	return ended
}

// Start ends the loading of the log. With a limited budget, the shard may take no request until Starting is false.
func (s *Shard) Start(at EventTime, out *Output) {
	s.Loaded = true
	startSlice{s}.Fire(at, out)
}

// Starting reports whether some groups have yet to be started.
func (s *Shard) Starting() bool { return s.start.Running() }

type startSlice struct{ shard *Shard }

func (t startSlice) Fire(at EventTime, out *Output) {
	s := t.shard
	ended := s.Sweep(&s.start, t, at, out, func(id string) bool {
		for p := range s.parts {
			p.StartGroup(id, at, out)
		}
		return true
	})
	if ended {
		for p := range s.parts {
			p.Start(at, out)
		}
	}
}

// topicsSlice tells each TopicWatcher that topics have changed.
type topicsSlice struct{ shard *Shard }

func (t topicsSlice) Fire(at EventTime, out *Output) {
	s := t.shard
	s.Sweep(&s.topicsChange, t, at, out, func(id string) bool {
		for _, p := range s.Protocols {
			if watcher, ok := p.(TopicWatcher); ok {
				watcher.TopicsChanged(id, at, out)
			}
		}
		return true
	})
}
