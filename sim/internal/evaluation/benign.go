package evaluation

// This file adds harmless disturbances to a Scenario, the minute-by-minute plan of a run that tests failure prediction.
// If a predictor warns about one of them, that is a false alarm.

import "math/rand/v2"

// episode describes benign events that resemble the start of a failure.
type episode struct {
	meanGapMinutes         int   // between two starts
	minMinutes, maxMinutes int64 // duration
	minPercent, maxPercent int64 // strength: a percentage of the normal latency, or of the spare disk space
}

// drawEpisodes draws non-overlapping episodes of the kind e, and calls apply for each of their minutes with the
// episode's strength.
func (s *Scenario) drawEpisodes(rng *rand.Rand, e episode, apply func(m *minute, percent int64)) {
	for i := 0; i < len(s.minutes); i++ {
		if rng.IntN(e.meanGapMinutes) != 0 {
			continue
		}
		percent := between(rng, e.minPercent, e.maxPercent)
		length := int(logUniform(rng, e.minMinutes, e.maxMinutes))
		end := min(i+length, len(s.minutes))
		for ; i < end; i++ {
			apply(&s.minutes[i], percent)
		}
	}
}

// drawSlowdowns adds temporary increases of disk and network latency: short strong ones and long mild
// ones on single nodes, and some on all nodes at once.
func (s *Scenario) drawSlowdowns(rng *rand.Rand) {
	s.drawSlowdownsOf(rng, func(m *minute) *[numNodes]int64 { return &m.commitMicros })
	s.drawSlowdownsOf(rng, func(m *minute) *[numNodes]int64 { return &m.rttMicros })
}

// drawSlowdownsOf draws the slowdowns of either the disks or the links, as selected by latencies.
func (s *Scenario) drawSlowdownsOf(rng *rand.Rand, latencies func(*minute) *[numNodes]int64) {
	local := episode{meanGapMinutes: Day, minMinutes: 1, maxMinutes: 30, minPercent: 200, maxPercent: 1000}
	lasting := episode{meanGapMinutes: 14 * Day, minMinutes: Day, maxMinutes: 7 * Day, minPercent: 120, maxPercent: 180}
	shared := episode{meanGapMinutes: 3 * Day, minMinutes: 30, maxMinutes: 240, minPercent: 200, maxPercent: 800}

	s.drawEpisodes(rng, shared, func(m *minute, percent int64) {
		for n := range numNodes {
			latencies(m)[n] = latencies(m)[n] * percent / 100
		}
	})
	for n := range numNodes {
		slowOne := func(m *minute, percent int64) { latencies(m)[n] = latencies(m)[n] * percent / 100 }
		s.drawEpisodes(rng, local, slowOne)
		s.drawEpisodes(rng, lasting, slowOne)
	}
}

// drawIncidents adds consumer pauses, temporary files, isolated read errors and crashes, and rolling
// restarts.
func (s *Scenario) drawIncidents(rng *rand.Rand) {
	consumerPause := episode{meanGapMinutes: Day, minMinutes: 5, maxMinutes: 90}
	temporaryFiles := episode{meanGapMinutes: 3 * Day, minMinutes: 20, maxMinutes: 240, minPercent: 10, maxPercent: 50}
	readErrors := episode{meanGapMinutes: 5 * Day, minMinutes: 1, maxMinutes: 2}
	crash := episode{meanGapMinutes: 10 * Day, minMinutes: 1, maxMinutes: 1}

	s.drawEpisodes(rng, consumerPause, func(m *minute, _ int64) { m.consumerPercent = 0 })
	for n := range numNodes {
		s.drawEpisodes(rng, temporaryFiles, func(m *minute, percent int64) { m.otherFiles[n] += s.headroom[n] * percent / 100 })
		s.drawEpisodes(rng, readErrors, func(m *minute, _ int64) { m.readError[n] = true })
		s.drawEpisodes(rng, crash, func(m *minute, _ int64) { m.crash[n] = true })
	}
	const restartGap = 5 // minutes between the nodes of a rolling restart
	for i := range len(s.minutes) - numNodes*restartGap {
		if rng.IntN(3*Day) == 0 {
			for n := range numNodes {
				s.minutes[i+n*restartGap].restart[n] = true
			}
		}
	}
}
