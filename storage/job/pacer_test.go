package job_test

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const ms, mb = time.Millisecond, 1 << 20

// A pacedDisk has one append at a time beside consumers, each of whose reads takes 4 ms.
type pacedDisk struct {
	job.Pacer
	now      time.Duration
	compacts bool // the reads are those of compactions
}

// run lets time pass, and returns the mean number of reads in progress, in percent. The latency of a commit is a
// function of that number during the previous 100 ms.
func (d *pacedDisk) run(length time.Duration, consumers int, latency func(percent int) time.Duration) int {
	const took, tick, window = 4 * ms, ms / 10, 100 * ms
	write := job.Result{Job: job.Append{Write: storage.Write{Batches: []record.Batch{{0}}}}}
	read := job.Result{Job: job.Read{Consumer: true}, Region: storage.Region{Len: mb}}
	if d.compacts {
		read = job.Result{Job: job.Compact{}, Progress: storage.CompactionProgress{ReadBytes: mb}}
	}
	readEnds := make([]time.Duration, consumers)
	var recent []time.Duration // when the reads of the last window ended
	busy, commitAt := time.Duration(0), d.now
	d.Submitted(write.Job, d.now)
	for end := d.now + length; d.now < end; d.now += tick {
		for len(recent) > 0 && recent[0] <= d.now-window {
			recent = recent[1:]
		}
		if d.now >= commitAt {
			d.Completed(&write, d.now)
			d.Submitted(write.Job, d.now)
			d.Completed(&job.Result{Job: write.Job, Unsynced: true}, d.now)
			commitAt = d.now + latency(len(recent)*int(100*took/window))
		}
		for i, at := range readEnds {
			if d.now >= at {
				busy += took
				recent = append(recent, d.now)
				readEnds[i] = d.now + d.Pause(&read, took, d.now) + took
			}
		}
	}
	d.Completed(&write, d.now)
	return int(100 * busy / length)
}

// doublesAt returns a latency that grows from base with the reads in progress.
func doublesAt(base time.Duration, limit int) func(int) time.Duration {
	return func(percent int) time.Duration { return base + base*time.Duration(percent)/time.Duration(limit) }
}

func TestPacerFindsTheRateThatDoublesLatency(t *testing.T) {
	const never = 1 << 30
	for name, c := range map[string]struct {
		alone, base                 time.Duration // the latency without reads, before and after they begin
		consumers, limit, low, high int
	}{
		"no harm":              {5 * ms, 5 * ms, 4, never, 390, 400},
		"a shared disk":        {5 * ms, 5 * ms, 4, 200, 130, 210},
		"one consumer":         {5 * ms, 5 * ms, 1, 50, 30, 55},
		"negligible latency":   {ms / 10, ms / 10, 4, 50, 390, 400},
		"the live load rises":  {2 * ms, 20 * ms, 1, never, 90, 100},
		"any read is too much": {ms, ms, 1, 1, 12, 50},
	} {
		d := pacedDisk{compacts: true}
		d.run(2*time.Second, 0, doublesAt(c.alone, never))
		d.run(5*time.Second, c.consumers, doublesAt(c.base, c.limit))
		if got := d.run(10*time.Second, c.consumers, doublesAt(c.base, c.limit)); got < c.low || got > c.high {
			t.Errorf("%s: reads are in progress %d%% of the time, want %d to %d", name, got, c.low, c.high)
		}
	}
}

func TestConsumersYieldOnlyToSlowCommits(t *testing.T) {
	for name, c := range map[string]struct {
		base             time.Duration
		limit, low, high int
		alsoCompacts     bool
	}{
		"commits stay fast":            {ms, 30, 360, 400, false},
		"commits become slow":          {5 * ms, 50, 100, 190, false},
		"commits are slow anyway":      {20 * ms, 200, 130, 240, false},
		"compaction runs at that time": {ms, 30, 12, 70, true},
	} {
		var d pacedDisk
		latency := doublesAt(c.base, c.limit)
		d.run(2*time.Second, 0, latency)
		got := d.run(4*time.Second, 4, func(percent int) time.Duration {
			if c.alsoCompacts {
				d.Period(mb, ms, d.now)
			}
			return latency(percent)
		})
		if got < c.low || got > c.high {
			t.Errorf("%s: reads are in progress %d%% of the time, want %d to %d", name, got, c.low, c.high)
		}
	}
}

func TestPacerForgetsAnOldBaseline(t *testing.T) {
	d := pacedDisk{compacts: true}
	d.run(time.Second, 0, doublesAt(20*ms, 1))
	d.run(35*time.Second, 1, doublesAt(5*ms, 30))
	if got := d.run(time.Minute, 1, doublesAt(5*ms, 30)); got < 20 || got > 65 {
		t.Errorf("reads are in progress %d%% of the time, want 20 to 65", got)
	}
}

func TestPacerBoundsItsPauses(t *testing.T) {
	read := func(consumer bool) job.Result {
		return job.Result{Job: job.Read{Consumer: consumer}, Region: storage.Region{Len: mb}}
	}
	compaction := job.Result{Job: job.Compact{}, Progress: storage.CompactionProgress{ReadBytes: 4 * mb}}
	for name, c := range map[string]struct {
		appended         int
		result           job.Result
		ago, took, pause time.Duration
	}{
		"without appends":        {0, read(true), 0, ms, 0},
		"a cold read":            {100, read(true), 0, ms, 7 * ms},
		"a cached read":          {100, read(true), 0, ms / 10, 0},
		"a follower's read":      {100, read(false), 0, ms, 0},
		"compaction":             {100, compaction, 0, 2 * ms, 14 * ms},
		"a slow disk":            {100, compaction, 0, time.Second, job.MaxPause},
		"in the next window":     {100, read(true), 900 * ms, ms, 7 * ms},
		"after the appends":      {100, read(true), time.Second, ms, 0},
		"it must still catch up": {25 * mb, read(true), 0, ms, 3 * ms / 2},
		"it is already too slow": {100 * mb, read(true), 0, ms, 0},
	} {
		var p job.Pacer
		for i := range time.Duration(10) { // the latency keeps rising, which gives the lowest concurrency
			p.Period(mb, ms, i*time.Second)
			p.Committed(ms<<(2*i), i*time.Second)
		}
		p.Submitted(job.Append{Write: storage.Write{Batches: []record.Batch{make(record.Batch, c.appended)}}}, time.Hour)
		if got := p.Pause(&c.result, c.took, time.Hour+c.ago); got != c.pause {
			t.Errorf("%s: the pause is %v, want %v", name, got, c.pause)
		}
	}
}
