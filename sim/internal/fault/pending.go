package fault

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/coverage"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage"
)

// This file has the sequences that interrupt pending operations. The first step takes any partition as the subject, and
// the others stay with it, so that each interrupts the recovery from the one before.

// failoverTime is about how long it takes a small run to replace a failed leader.
const failoverTime = time.Second

// pendingOperation identifies an operation, as far as the metadata can tell one from the next.
type pendingOperation struct {
	kind  coverage.Operation
	log   storage.LogID
	epoch metadata.PartitionEpoch
}

// awaitPending polls for an operation, and interrupts it. If it takes none within the limit, it provokes one.
func (s *sequencer) awaitPending(limit time.Duration) {
	cfg := &s.cluster.Config
	roundTrip := 2 * time.Duration(cfg.DiskMicros+cfg.NetMicros) * time.Microsecond
	interval := kernel.Between(s.rng, time.Microsecond, max(roundTrip, 4*time.Millisecond))
	s.after(interval, func() {
		switch kind, concerned := s.takePending(); {
		case kind != "":
			s.interrupt("during "+string(kind), kind, concerned)
		case limit <= interval:
			if leader := s.sequence.partition().Leader; leader != metadata.NoNode {
				concerned = s.cluster.Machine(leader)
			}
			s.interrupt("to provoke an operation", "", concerned)
		default:
			s.awaitPending(limit - interval)
		}
	})
}

// takePending returns an operation to interrupt, or "", and makes its partition the subject. It takes one at the nth
// sight with a probability of 1/(n+1), so that short operations are hit, and long ones at any stage.
func (s *sequencer) takePending() (coverage.Operation, *cluster.Machine) {
	image, q := s.cluster.Check.Newest(), &s.sequence
	for topic := range image.Topics() {
		for p := range image.Partitions(topic.ID) {
			log := storage.LogID{Topic: p.Topic, Partition: p.Index}
			if q.keepsSubject && log != q.subject {
				continue
			}
			if kind, concerned := coverage.Pending(s.cluster, topic, p); kind != "" {
				op := pendingOperation{kind, log, p.Epoch}
				if s.sights[op]++; s.rng.IntN(1+s.sights[op]) == 0 {
					q.subject = log
					return kind, concerned
				}
			}
		}
	}
	return "", nil
}

// interrupt brings a client's next change forward, or else injects a fault.
func (s *sequencer) interrupt(when string, kind coverage.Operation, concerned *cluster.Machine) {
	q := &s.sequence
	q.keepsSubject = true
	if topic, ok := s.cluster.Check.Newest().TopicByID(q.subject.Topic); ok && s.rng.IntN(3) == 0 {
		if s.injector.clients.Hasten(s.rng, kind, history.Partition{Topic: topic.Name, Index: q.subject.Partition}) {
			s.cluster.Count("change " + when)
			s.awaitPending(s.maxDelay / 2)
			return
		}
	}
	s.strike("fault "+when, q.drawTarget(concerned))
}
