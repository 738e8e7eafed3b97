package partition

import (
	"fmt"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestIdlePartitionExpiresAndKeepsItsOffsets(t *testing.T) {
	s := newSingle(t, "retention.ms=1000")
	s.produce("k", record.Options{})
	if s.wait(1000); s.partition().View.Start() != 0 {
		t.Fatal("record expired early")
	}
	s.wait(100)
	s.assign(s.start())
	if v := s.partition().View; v.Start() != 1 || v.End() != 1 || v.Size() != 0 {
		t.Errorf("log is [%d,%d) with %d bytes, want it empty at 1", v.Start(), v.End(), v.Size())
	}
}

// In one segment, each new record would keep the older ones from expiring.
func TestSegmentAgeLetsABusyPartitionExpire(t *testing.T) {
	s := newUnassigned(t, "retention.ms=1000", "segment.ms=500")
	s.topic.Config.SegmentBytes = 1 << 20
	s.assign(s.start())
	for range 2 {
		s.produce("k", record.Options{})
		s.wait(600)
	}
	if start := s.partition().View.Start(); start != 1 {
		t.Errorf("the log starts at %d, want 1", start)
	}
}

func TestFlushSettingsBoundUnsyncedRecords(t *testing.T) {
	s := newSingle(t, "pawl.flush=os", "flush.messages=3", "flush.ms=500")
	for i := 1; i <= 7; i++ {
		if s.produce("k", record.Options{}); s.flushes != i/3 {
			t.Fatalf("%d flushes after %d records", s.flushes, i)
		}
	}
	if s.wait(500); s.flushes != 3 {
		t.Errorf("%d flushes after flush.ms, want 3", s.flushes)
	}
}

func TestCompactionThatDoesNotFitWaitsForSpace(t *testing.T) {
	s := newSingle(t, "cleanup.policy=compact", "segment.ms=1000")
	s.partition().Topic.Config.SegmentBytes = 1 << 20
	for i := range 1000 {
		s.produce(fmt.Sprint(i), record.Options{})
	}
	s.table.catalog.Dirs[0].Space.Configure(10_000, s.at.Now)
	s.disk.SetCapacity(s.disk.Used() + 40_000)
	for range 5 {
		s.wait(2000)
	}
	if got := s.table.Stats; got.CompactionFailures != 1 || got.Compactions != 0 || s.table.Disk().Full {
		t.Fatalf("%+v on %+v", got, s.table.Disk())
	}
	s.disk.SetCapacity(s.disk.Used() + 200_000)
	s.wait(2000)
	if s.wait(2000); s.table.Stats.Compactions != 1 {
		t.Errorf("with space: %+v", s.table.Stats)
	}
}

func TestClockJumpDoesNotHoldUpRetention(t *testing.T) {
	s := newSingle(t, "retention.ms=1000")
	s.at.Wall += 1e10
	s.must(s.mark(1, 0, record.Marker{Decision: 1}))
	s.at.Wall -= 1e10
	if s.wait(2000); s.partition().View.Start() != 1 {
		t.Error("the marker has not expired")
	}
}

func TestReadErrorAtStartupSuspendsCompaction(t *testing.T) {
	for _, readError := range []bool{false, true} {
		s := newSingle(t)
		s.produce("key", record.Options{})
		rec := s.start()
		rec.Corruption, rec.Unread = &storage.CorruptionError{}, readError
		s.assign(rec)
		if got := !s.table.catalog.Dirs[0].FileRemovalBlocked(); got == readError {
			t.Errorf("read error: %t, compaction allowed: %t", readError, got)
		}
		if s.partition().OfflineErr = nil; s.table.catalog.Dirs[0].FileRemovalBlocked() {
			t.Error("compaction does not resume after the repair")
		}
	}
}

// A log that is corrupt at startup has its snapshot, but not the batches after it. A new snapshot would hide those from a salvage.
func TestPackingDoesNotReplaceTheSnapshotOfAnOfflineLog(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		s := newSingle(t)
		for id := range record.ProducerID(minPackedToSave) {
			s.produce("key", idempotent(id, 0))
		}
		dirLogs{s.table.catalog.Dirs[0], s.table}.stampProducers(s.at)
		for _, res := range job.Run(s.jobs, []job.Job{job.BeginCheckpoint{Snapshots: s.table.Snapshots()}, job.FinishCheckpoint{}}) {
			s.must(res.Err)
		}
		rec := s.start()
		if corrupt {
			rec.Corruption = &storage.CorruptionError{}
		}
		s.assign(rec)
		s.wait(1000)
		if saved := len(s.table.Snapshots()) > 0; saved == corrupt {
			t.Errorf("corrupt: %t, new snapshot: %t", corrupt, saved)
		}
	}
}

func TestIdleNodeStopsLookingForProducersToPack(t *testing.T) {
	s := newSingle(t)
	for sequence := range record.Sequence(2) {
		s.produce("key", idempotent(1, sequence))
		for range 20 {
			s.wait(maxPackInterval.Milliseconds())
		}
		if !s.partition().Producers.IsPacked() {
			t.Fatal("the idle producer is not packed")
		}
		if s.table.maintenance.hasUnpacked {
			t.Error("the sweep goes on")
		}
	}
}

func TestWhatSuspendsCompaction(t *testing.T) {
	for name, c := range map[string]struct {
		arrange  func(*single)
		compacts bool
	}{
		"nothing":      {func(*single) {}, true},
		"upgrade hold": {func(s *single) { s.partition().Topic.Config.CompactionHeld = true }, false},
		"offline log":  {func(s *single) { s.partition().OfflineErr = &storage.CorruptionError{} }, false},
		"shutdown":     {func(s *single) { s.table.Drain(s.at, &s.out) }, false},
		"disabled cleaner": {func(s *single) {
			settings, err := metadata.NewBrokerConfig(configs("log.cleaner.enable=false", "log.cleaner.backoff.ms=100"))
			s.must(err)
			s.table.SetBrokerConfig(settings, s.at)
		}, false},
	} {
		s := newTable(t, "segment.ms=5000")
		c.arrange(s)
		s.idle()
		if got := s.table.Stats.Compactions > 0; got != c.compacts {
			t.Errorf("%s: the log is compacted: %t", name, got)
		}
	}
}

// A node's own clock may be far behind, and a write that it dated would expire early after a restart.
func TestLastWritesAreSavedOnceTheClusterTimeIsKnown(t *testing.T) {
	s := newSingle(t)
	s.at.Cluster = 0
	s.produce("key", idempotent(0, 0))
	dirLogs{s.table.catalog.Dirs[0], s.table}.Snapshots(s.at)
	for i, want := range []int{1, 0} {
		s.wait(100)
		if got := len(s.table.Snapshots()); got != want {
			t.Errorf("checkpoint %d has %d snapshots, want %d", i, got, want)
		}
	}
}
