package local

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxRetryGap exceeds the default backoff of the common clients.
const maxRetryGap = 6 * time.Second

// Failures has the latest streaks of failed requests to a leader.
type Failures struct {
	produces, fetches streak
	highWatermark     record.Offset // at the last failed produce; a commit ends that streak
}

// A streak is failures with neither a success nor maxRetryGap between them. The zero value is none.
type streak struct {
	first, last clock.Instant
	err         error // the last
}

func (s *streak) isOpen(now clock.Instant) bool {
	return s.err != nil && now.Sub(s.last) <= maxRetryGap
}

func (s *streak) isOutage(now clock.Instant) bool {
	return s.isOpen(now) && s.last.Sub(s.first) >= telemetry.MinOutage
}

func (s *streak) add(err error, at clock.Instant) {
	if !s.isOpen(at) {
		s.first = at
	}
	s.last, s.err = max(s.last, at), err
}

// isClusterFault reports whether an error is not the client's doing. A timeout may be, since the client chooses it.
func (p *Partition) isClusterFault(code int16) bool {
	switch code {
	case kerr.KafkaStorageError.Code, kerr.UnknownServerError.Code, kerr.NotLeaderForPartition.Code,
		kerr.NotEnoughReplicas.Code, kerr.NotEnoughReplicasAfterAppend.Code:
		return p.Replica.Leading()
	}
	return false
}

func (p *Partition) hasFailures() bool { return p.Cold != nil && p.Cold.Failures != nil }

func (p *Partition) ensureFailures() *Failures {
	if !p.hasFailures() {
		p.EnsureCold().Failures = &Failures{}
	}
	return p.Cold.Failures
}

// RecordProduceError records the rejection of a batch, unless the ISR is too small, which the metadata already shows.
func (p *Partition) RecordProduceError(err error, arrived clock.Instant) {
	if !p.isClusterFault(wire.Code(err)) || p.Replica.UnderMinISR() {
		return
	}
	f := p.ensureFailures()
	if hw := p.Replica.HighWatermark(); hw != f.highWatermark {
		f.produces, f.highWatermark = streak{}, hw
	}
	f.produces.add(err, arrived)
}

// RecordFetch records the outcome of a consumer's fetch.
func (p *Partition) RecordFetch(code int16, arrived clock.Instant) {
	if p.isClusterFault(code) {
		p.ensureFailures().fetches.add(kerr.ErrorForCode(code), arrived)
	} else if code == wire.CodeNone && p.hasFailures() {
		p.Cold.Failures.fetches = streak{}
	}
}

// Failure returns the value of telemetry.Partition.Failure.
func (p *Partition) Failure(now clock.Instant) string {
	if !p.hasFailures() || !p.Replica.Leading() {
		return ""
	}
	switch f := p.Cold.Failures; {
	case f.produces.isOutage(now) && f.highWatermark == p.Replica.HighWatermark():
		return "Produce: " + f.produces.err.Error()
	case f.fetches.isOutage(now):
		return "Fetch: " + f.fetches.err.Error()
	}
	return ""
}
