package partition

import (
	"errors"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func (s *single) sample() telemetry.Partition {
	sample := telemetry.Sample{Now: s.at.Now}
	s.table.Sample(&sample, telemetry.WithPartitions)
	return sample.Partitions[0]
}

// repeat makes a request once a second, just long enough for an outage.
func (s *single) repeat(request func()) {
	for range 6 {
		if got := s.sample().Failure; got != "" {
			s.t.Fatalf("too early: %s", got)
		}
		s.wait(1000)
		request()
	}
}

func TestLastingProduceFailuresAreSampled(t *testing.T) {
	for name, end := range map[string]func(*single){
		"a success": func(s *single) { s.produce("k", record.Options{}) },
		"silence":   func(s *single) { s.wait(7000) },
	} {
		s := newSingle(t)
		s.repeat(func() {
			s.produce("k", transactional(0, 0))
			s.verify(errors.New("a cause on no list"))
		})
		if got := s.sample().Failure; !strings.Contains(got, "a cause on no list") {
			t.Errorf("the failure is %q", got)
		}
		if end(s); s.sample().Failure != "" {
			t.Errorf("the failure outlasts %s", name)
		}
	}
}

func TestLastingFetchFailuresAreSampled(t *testing.T) {
	s := newSingle(t)
	respond := func(peer metadata.NodeID, err error) {
		f := &pendingFetch{}
		f.peer, f.arrived = peer, s.at.Now
		s.table.counters.countFetch(f, s.partition(), wire.Code(err))
	}
	s.repeat(func() {
		respond(wire.NoPeer, wire.ErrStorage)
		respond(2, nil)
	})
	if got := s.sample().Failure; !strings.Contains(got, "KAFKA_STORAGE_ERROR") {
		t.Errorf("the failure is %q", got)
	}
	if respond(wire.NoPeer, nil); s.sample().Failure != "" {
		t.Error("the failure outlasts a success")
	}
}

func TestMistakesOfClientsAreNoFailure(t *testing.T) {
	s := newSingle(t, "max.message.bytes=200")
	s.produce("k", idempotent(0, 0))
	s.repeat(func() {
		s.produce(strings.Repeat("k", 200), record.Options{})
		s.produce("k", idempotent(0, 7))
	})
	if got := s.table.counters.traffic.FailedProduces; got != 12 {
		t.Fatalf("%d produces failed", got)
	}
	if got := s.sample(); got.Failure != "" || got.Waiting {
		t.Errorf("got %+v", got)
	}
}

func TestBatchThatAwaitsItsCoordinatorIsWaiting(t *testing.T) {
	s := newSingle(t)
	s.produce("k", transactional(0, 0))
	if s.at.Now = s.at.Now.Add(minLocalWait); !s.sample().Waiting {
		t.Error("the partition is not waiting")
	}
}
