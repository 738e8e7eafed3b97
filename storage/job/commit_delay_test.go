package job

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func appendOf(bytes int) Append {
	return Append{Write: storage.Write{Batches: []record.Batch{make(record.Batch, bytes)}}}
}

func TestWhichCommitsAreDelayed(t *testing.T) {
	const ms = time.Millisecond
	small, large, unsynced := appendOf(100), appendOf(maxDelayedBytes), appendOf(100)
	unsynced.PageCache = true
	for name, c := range map[string]struct {
		before, next []Job
		sync, want   time.Duration
	}{
		"some of the requests":  {[]Job{small, small}, []Job{small}, 4 * ms, 3 * ms},
		"all of the requests":   {[]Job{small, small}, []Job{small, small}, 4 * ms, 0},
		"one request at a time": {[]Job{small}, []Job{small}, 4 * ms, 0},
		"a very slow disk":      {[]Job{small, small}, []Job{small}, time.Second, maxCommitDelay},
		"a fast disk":           {[]Job{small, small}, []Job{small}, ms / 10, 0},
		"many bytes in flight":  {[]Job{small, large}, []Job{small}, 4 * ms, 0},
		"an unsynced append":    {[]Job{small, small}, []Job{unsynced}, 4 * ms, 0},
		"another job":           {[]Job{small, small}, []Job{small, Flush{}}, 4 * ms, 0},
	} {
		var q Queue
		for range 2 {
			q.DelayRun(c.before, 0)
			q.Synced(c.sync)
		}
		if got := q.DelayRun(c.next, 0); got != c.want {
			t.Errorf("%s: the delay is %v, want %v", name, got, c.want)
		}
	}
}

// Appends that arrive at random do not depend on acknowledgements, so waiting for them would only add latency.
func TestIndependentAppendsAreRarelyDelayed(t *testing.T) {
	const syncTime, appends = time.Millisecond, 100_000
	for _, meanGap := range []time.Duration{5 * syncTime, syncTime, syncTime / 3, syncTime / 20} {
		var q Queue
		var now, nextArrival, delayed time.Duration
		random := rand.New(rand.NewPCG(1, 2))
		arrived, syncs := 0, 0
		advance := func(to time.Duration) {
			for now = to; nextArrival <= now; arrived++ {
				q.Add(appendOf(1))
				nextArrival += time.Duration(random.ExpFloat64() * float64(meanGap))
			}
		}
		for arrived < appends {
			if q.Idle() {
				advance(nextArrival)
			}
			jobs := q.Take()
			q.RunsAlone(jobs)
			if wait := q.DelayRun(jobs, now); wait > 0 {
				wait = min(wait, nextArrival-now)
				delayed += wait
				advance(now + wait)
				continue
			}
			advance(now + syncTime)
			q.Synced(syncTime)
			syncs++
		}
		if mean := delayed / time.Duration(syncs); mean > syncTime/100 {
			t.Errorf("with an append every %v, a sync is delayed by %v on average", meanGap, mean)
		}
	}
}
