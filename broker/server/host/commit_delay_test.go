package host

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const slowSync = 2 * time.Millisecond

// slowJournal takes slowSync for a sync, which covers all groups that have begun before it.
type slowJournal struct {
	mu                   sync.Mutex
	begun, synced, syncs int
}

func (j *slowJournal) begin(jobs []job.Job) (CommitGroup, []job.Job) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.begun++
	return &slowGroup{journal: j, number: j.begun, jobs: slices.Clone(jobs)}, nil
}

func (j *slowJournal) run(jobs []job.Job) []job.Result {
	group, _ := j.begin(jobs)
	return group.Finish()
}

type slowGroup struct {
	journal *slowJournal
	number  int
	jobs    []job.Job
}

func (g *slowGroup) UnsyncedResults() []job.Result { return nil }
func (g *slowGroup) Large() bool                   { return false }
func (g *slowGroup) SyncSegments()                 {}

func (g *slowGroup) Finish() []job.Result {
	if j := g.journal; g.number > j.synced {
		j.mu.Lock()
		j.synced = j.begun
		j.mu.Unlock()
		j.syncs++
		time.Sleep(slowSync)
	}
	return run(g.jobs)
}

func TestAProducersRequestsShareOneSync(t *testing.T) {
	for _, overlaps := range []bool{false, true} {
		t.Run(fmt.Sprint("overlapping groups: ", overlaps), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testRequestsShareOneSync(t, overlaps) })
		})
	}
}

func testRequestsShareOneSync(t *testing.T, overlaps bool) {
	// The last round is incomplete, so only the timer can end its delay.
	const inFlight, rounds, total = 5, 40, 5*40 - 2
	var journal slowJournal
	cfg := config(t)
	cfg.Run = journal.run
	if overlaps {
		cfg.Begin = journal.begin
	}
	acknowledged := make(chan struct{}, total)
	var submitted, completed record.Timestamp // Write.Now numbers the appends
	h := start(cfg, func(n *node, ev broker.Event) {
		switch ev := ev.(type) {
		case broker.ConnClosed:
			n.env.Disk.Submit(job.Append{Write: storage.Write{Batches: []record.Batch{{0}}, Now: submitted}})
			submitted++
		case broker.JobDone:
			if got := ev.Job.(job.Append).Now; got != completed {
				t.Errorf("result %d is of append %d", completed, got)
			}
			acknowledged <- struct{}{}
			if completed++; completed == total {
				n.env.Stop(nil)
			}
		}
	})
	for i := range total {
		if i >= inFlight {
			<-acknowledged
		}
		time.Sleep(slowSync / 20)
		h.Post(broker.ConnClosed{})
	}
	if err := h.Wait(); err != nil {
		t.Fatal(err)
	}
	if want := rounds + 3; journal.syncs > want {
		t.Errorf("%d syncs for %d rounds of requests, want at most %d", journal.syncs, rounds, want)
	}
}
