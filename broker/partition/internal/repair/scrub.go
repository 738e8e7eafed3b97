package repair

import (
	"errors"
	"log/slog"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// firstScrubDelay postpones the first pass, because a node that has just started needs its disk to catch up.
	firstScrubDelay = 10 * time.Minute
	// A step is one job.Scrub. It reads what the configured rate allows in an eighth of a second, and at most
	// maxScrubStepBytes.
	scrubStepsPerSecond = 8
	maxScrubStepBytes   = 1 << 20
)

// scrubber verifies all local logs in periodic passes, one throttled job at a time, and
// passes the corruption that it finds to the repairer.
type scrubber struct {
	*local.Catalog
	repairer       *Repairer
	bytesPerSecond int64         // 0 turns the scrub off
	interval       time.Duration // between the starts of two passes; 0 until configure is called

	wakeAt  clock.Instant
	passAt  clock.Instant // earliest start of the next pass
	inPass  bool
	queue   []scrubRange     // what is left to verify in this pass
	reading *local.Partition // of the outstanding job, which is for queue[0]
}

// scrubRange is offsets [from, to) of a log.
type scrubRange struct {
	log      storage.LogID
	from, to record.Offset
}

// configure applies the settings. The first call schedules the first pass. Later, a longer interval postpones
// the next pass by the difference. In any case that pass is at most one interval away.
func (s *scrubber) configure(cfg metadata.BrokerConfig, now clock.Instant) {
	rate, interval := cfg.Int("pawl.scrub.bytes.per.second"), local.Millis(cfg.Int("pawl.scrub.interval.ms"))
	if rate == s.bytesPerSecond && interval == s.interval {
		return
	}
	if s.interval == 0 {
		s.passAt = now.Add(firstScrubDelay)
	} else if interval > s.interval {
		s.passAt = s.passAt.Add(interval - s.interval)
	}
	s.bytesPerSecond, s.interval = rate, interval
	s.passAt = min(s.passAt, now.Add(interval))
	s.wakeAt = max(s.passAt, now)
	// A pass that is under way continues at once, at the new rate.
	if s.inPass || len(s.queue) > 0 {
		s.wakeAt = now
	}
}

func (s *scrubber) nextWake() clock.Instant {
	if s.bytesPerSecond == 0 || s.reading != nil {
		return clock.Never
	}
	return s.wakeAt
}

// wake submits the next step, or sleeps until the next pass.
func (s *scrubber) wake(at local.EventTime, out *local.Output) {
	if !s.inPass && at.Now >= s.passAt {
		s.startPass(at)
	}
	// A range stays in the queue until it is finished or deleted, or its log is unavailable.
	for ; len(s.queue) > 0; s.queue = s.queue[1:] {
		r := s.queue[0]
		if p := s.Partition(r.log); scrubbable(p) && max(r.from, p.View.Start()) < min(r.to, p.View.End()) {
			s.reading = p
			ticket := s.Events.Await(s.jobDone)
			stepBytes := min(s.bytesPerSecond/scrubStepsPerSecond, maxScrubStepBytes)
			out.Jobs = append(out.Jobs, job.Scrub{Ticket: ticket, Log: r.log, View: p.View, From: r.from, MaxBytes: stepBytes})
			return
		}
	}
	if s.inPass {
		s.Stats.ScrubPasses++
	}
	s.inPass, s.queue = false, nil
	s.wakeAt = max(s.passAt, at.Now.Add(local.MinInterval))
}

func scrubbable(p *local.Partition) bool { return p != nil && p.OfflineErr == nil && !p.Truncating }

// startPass queues every log. Progress is not persisted, so the first log varies: a node
// that restarts often would otherwise never reach the last ones.
func (s *scrubber) startPass(at local.EventTime) {
	s.inPass = true
	s.passAt = at.Now.Add(s.interval)
	all := s.SortedPartitions()
	for i := range all {
		// The wall clock serves as an arbitrary starting index.
		p := all[(uint64(at.Wall)+uint64(i))%uint64(len(all))]
		s.queue = append(s.queue, scrubRange{p.LogID(), p.View.Start(), p.View.End()})
	}
}

// jobDone takes the result of a step, and pauses for as long as its bytes take at the configured rate. The time that
// the step took is not deducted, so a busy disk slows the scrub.
func (s *scrubber) jobDone(res job.Result, at local.EventTime, out *local.Output) {
	j, p := res.Job.(job.Scrub), s.reading
	s.reading = nil
	pause := time.Duration(res.Bytes) * time.Second / time.Duration(max(s.bytesPerSecond, 1))
	s.wakeAt = at.Now.Add(max(pause, local.MinInterval))
	s.Stats.ScrubbedBytes += res.Bytes
	// If the log has changed under the job, its range stays queued for wake to drop or read again.
	if s.Events.Draining || !p.IsOpen() || !scrubbable(p) || errors.Is(res.Err, storage.ErrGone) {
		return
	}
	s.queue[0].from = res.Next
	switch {
	case IsCorruption(res.Err), errors.Is(res.Err, syscall.EIO):
		s.reportCorruption(p, scrubRange{j.Log, j.From, res.Next}, res.Err, at, out)
	case res.Err != nil:
		s.Stats.ScrubFailures++
		p.Log(out, slog.LevelWarn, "scrub skipped part of a log", slog.String("err", res.Err.Error()))
	}
}

func (s *scrubber) reportCorruption(p *local.Partition, r scrubRange, err error, at local.EventTime, out *local.Output) {
	s.Stats.ScrubCorruptions++
	if state, ok := s.Image.Partition(p.Topic.ID, p.Index); ok && len(state.Replicas) > 1 {
		assert.Reached("partition: scrub starts a repair")
		s.Stats.ScrubRepairs++
	}
	p.Log(out, slog.LevelError, "scrub found corruption",
		slog.Int64("from_offset", int64(r.from)), slog.Int64("to_offset", int64(r.to)), slog.String("err", err.Error()))
	s.repairer.addSuspect(p, suspectRange{from: r.from, to: r.to}, err, at)
}
