package logdir

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// idleLogs has no replicas.
type idleLogs struct{ Logs }

func (idleLogs) Snapshots(component.EventTime) []storage.Snapshot { return nil }
func (idleLogs) ChangedCount() int                                { return 0 }
func (idleLogs) MarkChanged([]storage.LogID)                      {}

// newCheckpointingDir returns a directory whose first checkpoint has begun, and its latest job. The directory has
// 1,000 MiB free beyond twice its reserve.
func newCheckpointingDir() (*Dir, *job.Job) {
	var last job.Job
	d := New(Config{CheckpointBytes: 1 << 20}, Env{Submit: func(j job.Job) { last = j }, Now: func() clock.Instant { return 0 }})
	d.Logs = idleLogs{}
	d.SetReuseAge(time.Minute)
	d.Space.Configure(100<<20, 0)
	d.Space.EndMeasurement(10_000<<20, 1200<<20)
	d.BeginCheckpoint(component.EventTime{})
	return d, &last
}

func TestCheckpointsAreIncrementalAndReuseFiles(t *testing.T) {
	want := storage.CheckpointOptions{MinBaseBytes: 4096, Reuse: storage.ReusePolicy{MaxAge: time.Minute, MaxBytes: 250 << 20}}
	_, last := newCheckpointingDir()
	if got := (*last).(job.BeginCheckpoint).Options; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestCheckpointReleasesDeletedData(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Dir)
		due    bool
	}{
		"young":              {func(d *Dir) { d.Wake(clock.Instant(time.Minute) - 1) }, false},
		"old":                {func(d *Dir) { d.Wake(d.NextWake()) }, true},
		"turned off":         {func(d *Dir) { d.SetReuseAge(0); d.Wake(0) }, true},
		"a little less":      {func(d *Dir) { d.Space.EndMeasurement(10_000<<20, 800<<20) }, false},
		"under half":         {func(d *Dir) { d.Space.EndMeasurement(10_000<<20, 600<<20) }, true},
		"a write found none": {func(d *Dir) { d.outOfSpace = true }, true},
	} {
		d, _ := newCheckpointingDir()
		d.JobDone(&job.Result{Job: job.FinishCheckpoint{}, Reuse: storage.ReuseStatus{Bytes: 250 << 20}})
		c.change(d)
		if d.CheckpointDue() != c.due {
			t.Errorf("%s: a checkpoint is due: %t", name, !c.due)
		}
	}
}
