package job_test

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestPacer(t *testing.T) {
	const ms, mb = time.Millisecond, 1 << 20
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
		p.Submitted(job.Append{Write: storage.Write{Batches: []record.Batch{make(record.Batch, c.appended)}}}, time.Hour)
		if got := p.Pause(&c.result, c.took, time.Hour+c.ago); got != c.pause {
			t.Errorf("%s: the pause is %v, want %v", name, got, c.pause)
		}
	}
}
