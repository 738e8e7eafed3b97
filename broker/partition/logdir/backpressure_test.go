package logdir

import (
	"errors"
	"log/slog"
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// newLateDir returns a directory whose running checkpoint is late, and the jobs that it submits from then on.
func newLateDir(t *testing.T, write storage.Write) (*Dir, *[]job.Job) {
	d, _ := newCheckpointingDir()
	var submitted []job.Job
	d.env.Submit = func(j job.Job) { submitted = append(submitted, j) }
	d.set = &Set{}
	d.env.Log = func(slog.Level, string, ...slog.Attr) {}
	count := int(maxIntervalFactor*d.CheckpointBytes) / len(write.Batches[0])
	if write.SkipJournal {
		count *= sequentialFactor
	}
	for range count {
		d.Submit(job.Append{Write: write})
	}
	if len(submitted) != count || submitted[count-1].(job.Append).WriteBack {
		t.Fatalf("%d of %d appends within the limit were submitted, or the last waits for its write-back", len(submitted), count)
	}
	submitted = nil
	return d, &submitted
}

func TestAppendsWaitForALateCheckpoint(t *testing.T) {
	small := storage.Write{Batches: []record.Batch{make([]byte, 16<<10)}}
	unsynced := storage.Write{Batches: []record.Batch{make([]byte, 1<<20)}, PageCache: true, SkipJournal: true}
	for name, release := range map[string]func(*Dir){
		"finished":  func(d *Dir) { d.JobDone(&job.Result{Job: job.FinishCheckpoint{}}) },
		"abandoned": func(d *Dir) { d.JobDone(&job.Result{Job: job.FinishCheckpoint{}, Err: storage.ErrNoSpace}) },
		"too slow":  func(d *Dir) { d.Wake(d.NextWake()) },
		"offline":   func(d *Dir) { d.Fail(errors.New("failed")) },
	} {
		for _, write := range []storage.Write{small, unsynced} {
			d, submitted := newLateDir(t, write)
			d.Submit(job.Append{Write: write})
			d.Submit(job.Truncate{})
			d.Submit(job.FinishCheckpoint{})
			if len(*submitted) != 1 || (*submitted)[0].Queue() == job.Logs || d.NextWake().Sub(0) != maxHold {
				t.Fatalf("%s: submitted %v and wakes at %v, want only the checkpoint and %v", name, *submitted, d.NextWake(), maxHold)
			}
			release(d)
			if len(*submitted) != 3 {
				t.Fatalf("%s: submitted %v, want all three jobs", name, *submitted)
			}
			if first, ok := (*submitted)[1].(job.Append); !ok || first.WriteBack != write.PageCache {
				t.Errorf("%s: released %v first, want the append, with a write-back only if it is unsynced", name, (*submitted)[1])
			}
		}
	}
}

// Recovery reads only their headers.
func TestLargeSyncedAppendsDoNotWaitForACheckpoint(t *testing.T) {
	write := storage.Write{Batches: []record.Batch{make([]byte, largeBatchBytes)}}
	d, submitted := newLateDir(t, write)
	d.Submit(job.Append{Write: write})
	if len(*submitted) != 1 {
		t.Error("the append is held")
	}
}

func TestHeldJobsAreReportedOnceAndInOrder(t *testing.T) {
	write := storage.Write{Batches: []record.Batch{make([]byte, 16<<10)}}
	d, submitted := newLateDir(t, write)
	var held []job.Job
	d.env.JobHeld = func(j job.Job) { held = append(held, j) }
	d.Submit(job.Append{Write: write})
	d.Submit(job.Delete{})
	if len(held) != 2 {
		t.Fatalf("reported %v, want both jobs before their release", held)
	}
	d.Wake(d.NextWake())
	if !reflect.DeepEqual(held, *submitted) {
		t.Errorf("reported %v, but submitted %v", held, *submitted)
	}
}
