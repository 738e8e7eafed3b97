package evaluation

// This file adds harmless disturbances to a scenario. A warning about one of them is a false alarm.

import "math/rand/v2"

// episode describes benign events that resemble the start of a failure.
type episode struct {
	every             int   // mean minutes between two starts
	shortest, longest int64 // minutes
	least, most       int64 // strength in percent
}

// episodes draws non-overlapping episodes of the kind e, and calls apply for each of their minutes with the
// episode's strength.
func (s *Scenario) episodes(rng *rand.Rand, e episode, apply func(m *minute, percent int64)) {
	for i := 0; i < len(s.minutes); i++ {
		if rng.IntN(e.every) != 0 {
			continue
		}
		percent := between(rng, e.least, e.most)
		for end := min(i+int(logUniform(rng, e.shortest, e.longest)), len(s.minutes)); i < end; i++ {
			apply(&s.minutes[i], percent)
		}
	}
}

// drawSlowdowns adds temporary increases of disk and network latency: short strong ones and long mild
// ones on single nodes, and some on all nodes at once.
func (s *Scenario) drawSlowdowns(rng *rand.Rand) {
	local := episode{every: Day, shortest: 1, longest: 30, least: 200, most: 1000}
	lasting := episode{every: 14 * Day, shortest: Day, longest: 7 * Day, least: 120, most: 180}
	shared := episode{every: 3 * Day, shortest: 30, longest: 240, least: 200, most: 800}
	// Draw the episodes once for the disks and once for the links. slow scales the latencies with indexes in
	// [from, to).
	for _, latencies := range []func(*minute) *[nodes]int64{
		func(m *minute) *[nodes]int64 { return &m.commitMicros },
		func(m *minute) *[nodes]int64 { return &m.rttMicros },
	} {
		slow := func(from, to int) func(*minute, int64) {
			return func(m *minute, percent int64) {
				for n := from; n < to; n++ {
					latencies(m)[n] = latencies(m)[n] * percent / 100
				}
			}
		}
		s.episodes(rng, shared, slow(0, nodes))
		for n := range nodes {
			s.episodes(rng, local, slow(n, n+1))
			s.episodes(rng, lasting, slow(n, n+1))
		}
	}
}

// drawIncidents adds consumer pauses, temporary files, isolated read errors and crashes, and rolling
// restarts.
func (s *Scenario) drawIncidents(rng *rand.Rand) {
	s.episodes(rng, episode{every: Day, shortest: 5, longest: 90}, func(m *minute, _ int64) { m.consumerPercent = 0 })
	for n := range nodes {
		s.episodes(rng, episode{every: 3 * Day, shortest: 20, longest: 240, least: 10, most: 50}, func(m *minute, percent int64) {
			m.otherFiles[n] += s.headroom[n] * percent / 100
		})
		s.episodes(rng, episode{every: 5 * Day, shortest: 1, longest: 2}, func(m *minute, _ int64) { m.readError[n] = true })
		s.episodes(rng, episode{every: 10 * Day, shortest: 1, longest: 1}, func(m *minute, _ int64) { m.crash[n] = true })
	}
	const restartGap = 5 // minutes between the nodes of a rolling restart
	for i := range len(s.minutes) - nodes*restartGap {
		if rng.IntN(3*Day) == 0 {
			for n := range nodes {
				s.minutes[i+n*restartGap].restart[n] = true
			}
		}
	}
}
