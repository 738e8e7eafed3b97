package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestRemediesFreeAFullDiskWithOneSegment(t *testing.T) {
	const records, reserve = 1000, 24_000
	for name, remedy := range map[string]func(*single){
		"trim":            func(s *single) { s.table.deletions.advanceStart(s.partition(), records/2, &s.out) },
		"retention.bytes": func(s *single) { s.partition().Topic.Config.RetentionBytes = s.partition().View.Size() / 2 },
		"retention.ms":    func(s *single) { s.partition().Topic.Config.RetentionMillis = 2000 + records/2*100 },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingle(t)
			s.partition().Topic.Config.SegmentBytes = 1 << 30
			for range records {
				s.produce("key", record.Options{})
				s.wait(100)
			}
			s.out.Jobs = append(s.out.Jobs, job.BeginCheckpoint{}, job.FinishCheckpoint{}, job.BeginCheckpoint{}, job.FinishCheckpoint{})
			s.run()
			size := s.partition().View.Size()
			s.table.catalog.Dirs[0].Space.Configure(reserve, s.at.Now)
			s.disk.SetCapacity(s.disk.Used() + reserve)
			s.wait(100)
			s.out.Replies = nil
			s.produce("key", record.Options{})
			s.expect(storage.ErrNoSpace)

			remedy(s)
			s.wait(1000)
			s.wait(1000)
			s.produce("key", record.Options{})
			s.expect(nil)
			s.assign(s.start())
			if v := s.partition().View; v.Start() < records*45/100 || v.Start() > records/2 || v.End() != records+1 || v.Size() > size*55/100 {
				t.Errorf("the log is [%d,%d) with %d of %d bytes, want its second half", v.Start(), v.End(), v.Size(), size)
			}
		})
	}
}

// As in Kafka, only whole segments expire while there is space.
func TestSegmentsStayWholeWhileThereIsSpace(t *testing.T) {
	s := newSingle(t, "retention.bytes=500")
	s.partition().Topic.Config.SegmentBytes = 1 << 30
	s.table.catalog.Dirs[0].Space.Configure(10_000, s.at.Now)
	s.disk.SetCapacity(1 << 20)
	for range 100 {
		s.produce("key", record.Options{})
	}
	size := s.partition().View.Size()
	s.table.deletions.advanceStart(s.partition(), 50, &s.out)
	s.wait(2000)
	if s.wait(2000); s.partition().View.Start() != 50 || s.partition().View.Size() != size {
		t.Errorf("the log starts at %d and has %d of %d bytes", s.partition().View.Start(), s.partition().View.Size(), size)
	}
}
