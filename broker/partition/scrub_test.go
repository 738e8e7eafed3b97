package partition

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	scrubRate  = 50_000
	scrubStart = 10 * time.Minute
)

// scrubTest is a leader whose log has several segments.
type scrubTest struct {
	*cluster
	*member
	p *local.Partition
}

func newScrubTest(t *testing.T) scrubTest {
	c := newCluster(t)
	c.do("assign leader=1 isr=1")
	s := scrubTest{c, c.nodes[1], c.nodes[1].table.catalog.Partition(clusterLog)}
	s.p.Topic.Config.SegmentBytes = 30_000
	for range 20 {
		var out Output
		c.produce(s.member, 1, record.NewBuilder().Append(1, nil, make([]byte, 5000)).Build(record.Options{}), &out)
		c.done(s.member, job.Run(s.jobs, out.Jobs))
	}
	job.Run(s.jobs, []job.Job{job.BeginCheckpoint{}, job.FinishCheckpoint{}})
	s.setRate(scrubRate)
	return s
}

func (s scrubTest) setRate(rate int) {
	b, err := metadata.NewBrokerConfig([]metadata.Config{{Name: "pawl.scrub.bytes.per.second", Value: fmt.Sprint(rate)}})
	if err != nil {
		s.t.Fatal(err)
	}
	s.table.catalog.Events.Configure(b, s.at.Now)
}

func (s scrubTest) setISR(isr ...metadata.NodeID) {
	m, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.AddTopic{ID: clusterTopic.ID, Name: "t"},
		&metadata.Partition{Topic: clusterTopic.ID, Replicas: []metadata.NodeID{1, 2, 3}, ISR: isr, Leader: 1},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.table.SetImage(m)
}

func (s scrubTest) scrubFor(d time.Duration) Stats {
	end := s.at.Now.Add(d)
	for s.table.NextWake() <= end {
		var out Output
		s.at.Now = max(s.at.Now, s.table.NextWake())
		s.table.Wake(s.at, &out)
		for _, res := range job.Run(s.jobs, out.Jobs) {
			s.table.Done(res, s.at, &out)
		}
	}
	s.at.Now = end
	return s.table.Stats
}

func TestScrubReadsEachByteOnceAtItsRate(t *testing.T) {
	s := newScrubTest(t)
	if n := s.scrubFor(scrubStart + time.Second).ScrubbedBytes; n < scrubRate || n > scrubRate*5/4 {
		t.Errorf("%d bytes in the first second", n)
	}
	s.setRate(0)
	if before := s.table.Stats; s.scrubFor(time.Hour) != before {
		t.Error("a rate of 0 does not stop the scrub")
	}
	s.setRate(scrubRate)
	if got := s.scrubFor(time.Hour); got.ScrubbedBytes != s.p.View.Size() || got.ScrubPasses != 1 || got.ScrubCorruptions != 0 {
		t.Errorf("log of %d bytes: %+v", s.p.View.Size(), got)
	}
}

func TestCorruptLeaderHandsOverIfAnotherReplicaIsInSync(t *testing.T) {
	for name, corrupt := range map[string]func(s scrubTest, file string) bool{
		"record":       func(s scrubTest, file string) bool { return s.disk.FlipBit(file, 1000, 0) },
		"leader epoch": func(s scrubTest, file string) bool { return s.disk.FlipBit(file, 15, 0) },
		"bad sector":   func(s scrubTest, file string) bool { return s.disk.BreakSector(file, 1000) },
		"index": func(s scrubTest, file string) bool {
			return s.disk.FlipBit(strings.TrimSuffix(file, "log")+"index", 3, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScrubTest(t)
			if !corrupt(s, s.p.View.Files()[0]) {
				t.Fatal("nothing was corrupted")
			}
			s.setISR(1)
			got := s.scrubFor(scrubStart + time.Minute)
			if _, err := s.p.View.Read(1, 20, 1<<20); err != nil || s.p.OfflineErr != nil || got.ScrubCorruptions != 1 || got.ScrubPasses != 1 {
				t.Fatalf("alone in the ISR: read %v, offline %v, %+v", err, s.p.OfflineErr, got)
			}
			s.setISR(1, 2) // below min.insync.replicas without the leader
			if got := s.scrubFor(time.Second); s.p.OfflineErr == nil || got.ScrubRepairs != 1 {
				t.Errorf("offline %v, %+v", s.p.OfflineErr, got)
			}
		})
	}
}
