package host

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// blockedGroup is a CommitGroup of truncations, which stand for appends. Finish waits for release.
type blockedGroup struct {
	jobs    []job.Job
	release <-chan struct{}
	large   bool
}

func (g *blockedGroup) results(early bool) []job.Result {
	results := run(g.jobs)
	for i := range results {
		results[i].Unsynced = early
	}
	return results
}

func (g *blockedGroup) UnsyncedResults() []job.Result { return g.results(true) }
func (g *blockedGroup) Large() bool                   { return g.large }
func (g *blockedGroup) SyncSegments()                 {}
func (g *blockedGroup) Finish() []job.Result          { <-g.release; return g.results(false) }

// TestEarlyResultsComeBeforeTheSync begins the maximum number of overlapping groups before the
// first is finished.
func TestEarlyResultsComeBeforeTheSync(t *testing.T) {
	const n = job.MaxInFlightCommits + 6
	release := make(chan struct{}, n)
	cfg := config(t)
	cfg.Begin = func(jobs []job.Job) (CommitGroup, []job.Job) {
		return &blockedGroup{jobs: slices.Clone(jobs), release: release}, nil
	}
	var order []string
	early, done := 0, 0
	h := start(cfg, func(no *node, ev broker.Event) {
		switch ev := ev.(type) {
		case broker.Wake:
			no.env.Disk.Submit(job.Truncate{End: 0})
		case broker.JobDone:
			end := ev.Job.(job.Truncate).End
			if !ev.Unsynced {
				order = append(order, fmt.Sprint("done ", end))
				if done++; done == n {
					no.env.Stop(nil)
				}
				return
			}
			order = append(order, fmt.Sprint("early ", end))
			switch early++; {
			case early < job.MaxInFlightCommits:
				no.env.Disk.Submit(job.Truncate{End: end + 1})
			case early == job.MaxInFlightCommits:
				for i := range record.Offset(n - job.MaxInFlightCommits) {
					no.env.Disk.Submit(job.Truncate{End: end + 1 + i})
				}
				for range n {
					release <- struct{}{}
				}
			}
		}
	})
	h.Post(broker.Wake{})
	if err := h.Wait(); err != nil {
		t.Fatal(err)
	}
	position := func(kind string, i int) int { return slices.Index(order, fmt.Sprint(kind, " ", i)) }
	for i := range n {
		earlyAt, doneAt := position("early", i), position("done", i)
		if earlyAt < 0 {
			t.Errorf("job %d has no early result in %v", i, order)
		}
		if doneAt < earlyAt {
			t.Errorf("job %d has no final result after its early one in %v", i, order)
		}
		if earlyAt < position("early", i-1) {
			t.Errorf("the early result of job %d precedes that of job %d in %v", i, i-1, order)
		}
		if doneAt < position("done", i-1) {
			t.Errorf("the final result of job %d precedes that of job %d in %v", i, i-1, order)
		}
	}
}

// TestWhatQueuesUpWhileAllAreOnTheirWayIsOneGroup submits further jobs while the maximum number
// of groups is in flight.
func TestWhatQueuesUpWhileAllAreOnTheirWayIsOneGroup(t *testing.T) {
	t.Run("small", func(t *testing.T) { whatQueuesUpIsOneGroup(t, false, job.MaxInFlightCommits) })
	t.Run("large", func(t *testing.T) { whatQueuesUpIsOneGroup(t, true, job.MaxLargeInFlightCommits+1) })
}

func whatQueuesUpIsOneGroup(t *testing.T, large bool, most int) {
	synctest.Test(t, func(t *testing.T) {
		n := record.Offset(most + 6)
		release := make(chan struct{})
		cfg := config(t)
		var groups []int
		cfg.Begin = func(jobs []job.Job) (CommitGroup, []job.Job) {
			groups = append(groups, len(jobs))
			return &blockedGroup{jobs: slices.Clone(jobs), release: release, large: large}, nil
		}
		submitted, done := record.Offset(0), record.Offset(0)
		h := start(cfg, func(no *node, ev broker.Event) {
			switch ev := ev.(type) {
			case broker.ConnClosed:
				no.env.Disk.Submit(job.Truncate{End: submitted})
				submitted++
			case broker.JobDone:
				if ev.Unsynced {
					return
				}
				if end := ev.Job.(job.Truncate).End; end != done {
					t.Errorf("result %d is of job %d", done, end)
				}
				if done++; done == n {
					no.env.Stop(nil)
				}
			}
		})
		for range n {
			h.Post(broker.ConnClosed{})
			synctest.Wait()
		}
		close(release)
		if err := h.Wait(); err != nil {
			t.Fatal(err)
		}
		if want := append(slices.Repeat([]int{1}, most), 6); !slices.Equal(groups, want) {
			t.Errorf("groups of %v, want %v", groups, want)
		}
	})
}
