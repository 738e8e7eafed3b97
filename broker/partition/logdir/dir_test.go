package logdir

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/job"
)

// A follower's last appends complete while the store closes, and let it raise its log start offset.
func TestNoJobFollowsTheCloseOfTheStore(t *testing.T) {
	d, _ := newCheckpointingDir()
	var submitted []job.Job
	d.env.Submit = func(j job.Job) { submitted = append(submitted, j) }
	d.Submit(job.Close{})
	d.Submit(job.RaiseStart{})
	d.Submit(job.Truncate{})
	if len(submitted) != 1 {
		t.Errorf("submitted %v, want only the close", submitted)
	}
}
