package partition

import (
	"errors"
	"log/slog"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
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
	table          *Table
	bytesPerSecond int64         // 0 turns the scrub off
	interval       time.Duration // between the starts of two passes; 0 until configure is called

	wakeAt  clock.Instant
	passAt  clock.Instant // earliest start of the next pass
	inPass  bool
	queue   []scrubRange // what is left to verify in this pass
	reading *Partition   // of the outstanding job, which is for queue[0]
}

// scrubRange is offsets [from, to) of a log.
type scrubRange struct {
	log      storage.LogID
	from, to record.Offset
}

// configure applies the settings. The first call schedules the first pass. Later, a longer interval postpones
// the next pass by the difference. In any case that pass is at most one interval away.
func (s *scrubber) configure(cfg metadata.BrokerConfig, now clock.Instant) {
	rate, interval := cfg.Int("pawl.scrub.bytes.per.second"), millis(cfg.Int("pawl.scrub.interval.ms"))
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
func (s *scrubber) wake(at Moment, out *Out) {
	t := s.table
	if !s.inPass && at.Now >= s.passAt {
		s.startPass(at)
	}
	// Drop the ranges that are finished or deleted, or whose log is unavailable. The first other one gets a
	// step, and stays in the queue.
	for ; len(s.queue) > 0; s.queue = s.queue[1:] {
		r := s.queue[0]
		if p := t.partition(r.log); scrubbable(p) && max(r.from, p.view.Start()) < min(r.to, p.view.End()) {
			s.reading = p
			t.lastTicket++
			stepBytes := min(s.bytesPerSecond/scrubStepsPerSecond, maxScrubStepBytes)
			out.Jobs = append(out.Jobs, job.Scrub{Ticket: t.lastTicket, Log: r.log, View: p.view, From: r.from, MaxBytes: stepBytes})
			return
		}
	}
	if s.inPass {
		t.Stats.ScrubPasses++
	}
	s.inPass, s.queue = false, nil
	s.wakeAt = max(s.passAt, at.Now.Add(minInterval))
}

func scrubbable(p *Partition) bool { return p != nil && p.offlineErr == nil && !p.truncating }

// startPass queues every log. Progress is not persisted, so the first log varies: a node
// that restarts often would otherwise never reach the last ones.
func (s *scrubber) startPass(at Moment) {
	s.inPass = true
	s.passAt = at.Now.Add(s.interval)
	all := s.table.sortedPartitions()
	for i := range all {
		// The wall clock serves as an arbitrary starting index.
		p := all[(uint64(at.Wall)+uint64(i))%uint64(len(all))]
		s.queue = append(s.queue, scrubRange{p.logID(), p.view.Start(), p.view.End()})
	}
}

// jobDone takes the result of a step, and pauses for as long as its bytes take at the configured rate. The time that
// the step took is not deducted, so a busy disk slows the scrub.
func (s *scrubber) jobDone(j job.Scrub, res job.Result, at Moment, out *Out) {
	t, p := s.table, s.reading
	s.reading = nil
	pause := time.Duration(res.Bytes) * time.Second / time.Duration(max(s.bytesPerSecond, 1))
	s.wakeAt = at.Now.Add(max(pause, minInterval))
	t.Stats.ScrubbedBytes += res.Bytes
	// Ignore the result if the node is stopping, or if the log has changed under the job. The range stays queued, and
	// wake either drops it or reads it again.
	if t.maintenance.stopped || t.partition(j.Log) != p || !scrubbable(p) || errors.Is(res.Err, storage.ErrGone) {
		return
	}
	s.queue[0].from = res.Next
	switch {
	case isCorruption(res.Err), errors.Is(res.Err, syscall.EIO):
		s.reportCorruption(p, scrubRange{j.Log, j.From, res.Next}, res.Err, at, out)
	case res.Err != nil:
		t.Stats.ScrubFailures++
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "scrub skipped part of a log",
			Attrs: append(p.attrs(), slog.String("err", res.Err.Error()))})
	}
}

func (s *scrubber) reportCorruption(p *Partition, r scrubRange, err error, at Moment, out *Out) {
	t := s.table
	t.Stats.ScrubCorruptions++
	if state, ok := t.image.Partition(p.topic.ID, p.index); ok && len(state.Replicas) > 1 {
		assert.Reached("partition: scrub starts a repair")
		t.Stats.ScrubRepairs++
	}
	out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "scrub found corruption",
		Attrs: append(p.attrs(), slog.Int64("from_offset", int64(r.from)), slog.Int64("to_offset", int64(r.to)),
			slog.String("err", err.Error()))})
	t.repairer.addSuspect(p, suspectRange{from: r.from, to: r.to}, err, at)
}
