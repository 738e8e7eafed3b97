package partition

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

func (s *single) takeCheckpoint() {
	dirLogs{s.table.catalog.Dirs[0], s.table}.stampProducers(s.at)
	for _, res := range job.Run(s.jobs, []job.Job{job.BeginCheckpoint{Snapshots: s.table.Snapshots()}, job.FinishCheckpoint{}}) {
		s.must(res.Err)
	}
}

// loseLargeBatch appends a batch of which the journal has no copy, and truncates its segment inside the batch's header.
func (s *single) loseLargeBatch() {
	key := strings.Repeat("L", 100)
	s.produce(key, record.Options{})
	files := s.disk.Contents()
	for name, data := range files {
		if at := bytes.Index(data, []byte(key)); at >= 0 {
			files[name] = data[:at-record.HeaderSize/2]
		}
	}
	s.disk = simdisk.New().Restore(files)
}

// A log that is corrupt at startup has the producer state of its last snapshot only. If a checkpoint saved that as the state
// at the log end, the salvaged log would lack the producers and transactions of the batches in between.
func TestSalvagedLogKnowsTheProducersSinceItsLastSnapshot(t *testing.T) {
	for name, markChanged := range map[string]func(*single, *storage.RecoveredLog){
		"the high watermark rises": (*single).assign,
		"a producer expires": func(s *single, rec *storage.RecoveredLog) {
			leaderless := &metadata.Partition{Topic: s.topic.ID, Replicas: []metadata.NodeID{1}, Leader: metadata.NoNode}
			s.table.Assign(Assignment{Topic: s.topic, Partition: leaderless}, rec, s.at, &s.out)
			s.wait((2 * time.Hour).Milliseconds())
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingle(t)
			s.produce("k", idempotent(1, 0))
			s.takeCheckpoint()
			s.produce("k", idempotent(2, 0))
			s.produce("k", transactional(3, 0))
			s.verify(nil)
			s.must(s.mark(3, 0, record.Marker{}))
			if aborted := s.partition().Producers.Aborted().Entries; len(aborted) != 1 {
				t.Fatalf("aborted transactions before the crash: %v", aborted)
			}
			s.loseLargeBatch()

			rec := s.start()
			if rec.Corruption == nil || rec.Incomplete {
				t.Fatalf("damage %v, incomplete %t", rec.Corruption, rec.Incomplete)
			}
			markChanged(s, rec)
			if len(s.table.catalog.Dirs[0].Changed) == 0 {
				t.Fatal("the partition is not marked as changed")
			}
			s.takeCheckpoint()

			s.disk = s.disk.Kill()
			salvage, err := storage.PlanSalvage(s.disk, storage.DefaultConfig(), nil)
			s.must(err)
			s.must(salvage.Apply(storage.SalvageOptions{Accept: func(*storage.SalvagedLog) bool { return true }}))
			s.assign(s.start())
			s.run()
			if aborted := s.partition().Producers.Aborted().Entries; len(aborted) != 1 {
				t.Errorf("aborted transactions after the salvage: %v", aborted)
			}
			end := s.partition().Replica.LogEnd()
			s.out.Replies = nil
			s.produce("k", idempotent(2, 0))
			s.expect(nil)
			if s.partition().Replica.LogEnd() != end {
				t.Error("a retry is appended again")
			}
		})
	}
}
