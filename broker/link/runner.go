package link

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// runner is one broker's part of an active link. Its tasks assign the partitions that the broker leads to fetchers,
// advance their log start offsets, and copy everything but records while the broker is the Syncer. That of a
// stopped link only watches the source.
type runner struct {
	session
	memory syncMemory // lockSync guards it

	// Env.Lock guards the remaining fields.

	stopped     bool
	err         error // has stopped the runner, at failedAt
	failedAt    clock.Instant
	led         []*ledPartition    // the slice is immutable
	fetchers    map[int32]*fetcher // by the source's node id
	copiedBytes int64
	syncing     bool // a round or a promotion is in progress
	notes       []Note
	syncErr     error
}

// ledPartition is what a runner knows of a partition in one of its leader epochs. Env.Lock guards it.
type ledPartition struct {
	topic     *metadata.Topic
	partition *metadata.Partition
	dropped   bool // the runner no longer has it
	assigned  bool // a fetcher has it
	retryAt   clock.Instant
	backoff   time.Duration
	err       error // of the last attempt, until the next one succeeds

	last       pair          // as its fetcher has last published it
	observedAt clock.Instant // when last.sourceStable was read
	caughtUpAt clock.Instant // the mirror has all records that the source had then
	goal       record.Offset // the source's high watermark at goalAt, which is the next caughtUpAt
	goalAt     clock.Instant
	trimmedTo  record.Offset

	deleteRetentionMillis int64 // the source's, or 0 if it is unknown
	watched               watch
	stalledBy             string // what has held the source's last stable offset at stalledAt
	stalledAt             record.Offset
}

type partitionKey struct {
	topic metadata.TopicID
	index int32
	epoch record.LeaderEpoch
}

func keyOf(p *metadata.Partition) partitionKey { return partitionKey{p.Topic, p.Index, p.LeaderEpoch} }

func indexLed(led []*ledPartition) map[partitionKey]*ledPartition {
	index := map[partitionKey]*ledPartition{}
	for _, l := range led {
		index[keyOf(l.partition)] = l
	}
	return index
}

func startRunner(env Env, l *metadata.Link) *runner {
	env.Log = env.Log.With(slog.String("link", l.Name))
	r := &runner{session: session{env: env, link: l}, fetchers: map[int32]*fetcher{}}
	if err := r.open(); err != nil {
		r.abort(err)
		return r
	}
	if l.State == metadata.LinkActive {
		r.spawn(r.assignLoop)
		r.spawn(r.trimLoop)
		r.spawn(r.probeLoop)
	}
	r.spawn(r.syncLoop)
	return r
}

// spawn starts a task. After a panic, a new runner begins from the stored state, as after a crash.
func (r *runner) spawn(task func()) {
	r.env.Go(func() {
		if err := r.env.Protect(task); err != nil {
			r.abort(err)
		}
	})
}

func (r *runner) abort(err error) {
	r.env.locked(func() { r.err, r.failedAt = err, r.env.Now() })
	r.stop()
}

func (r *runner) dueForRestart() bool {
	r.env.Lock()
	defer r.env.Unlock()
	return r.err != nil && r.env.Now().Sub(r.failedAt) > r.env.Tuning.SyncInterval
}

// stop does not wait for the tasks, whose requests fail from now on.
func (r *runner) stop() {
	var wasStopped bool
	r.env.locked(func() { wasStopped, r.stopped = r.stopped, true })
	if !wasStopped {
		r.close()
	}
}

// sleep reports whether the runner is still running afterwards. It returns within a second of stop.
func (r *runner) sleep(d time.Duration) (running bool) {
	for ; ; d -= time.Second {
		err := r.env.Sleep(min(d, time.Second))
		r.env.locked(func() { running = err == nil && !r.stopped })
		if !running || d <= time.Second {
			return running
		}
	}
}

func (r *runner) assignLoop() {
	var seen metadata.Offset
	for running := true; running; running = r.sleep(r.env.Tuning.Poll) {
		if image := r.env.Image(); image.Offset() != seen {
			seen = image.Offset()
			r.updateLed(image)
		}
		r.assign()
	}
}

func (r *runner) updateLed(image metadata.Image) {
	var led []*ledPartition
	old := indexLed(r.led)
	for t := range image.Mirrors(r.link.ID) {
		for p := range image.Partitions(t.ID) {
			if p.Leader != r.env.Node || !t.Mirror.Follows(r.link.ID) {
				continue
			}
			l := old[keyOf(p)]
			if l == nil {
				l = &ledPartition{topic: t, partition: p, caughtUpAt: r.env.Now()}
			}
			delete(old, keyOf(p))
			led = append(led, l)
		}
	}
	r.env.Lock()
	defer r.env.Unlock()
	for _, l := range r.led {
		l.dropped = old[keyOf(l.partition)] != nil
	}
	r.led = led
}

// assign gives each partition that is due for an attempt to the fetcher of its leader on the source.
func (r *runner) assign() {
	var copies []*partitionCopy
	r.env.locked(func() {
		now := r.env.Now()
		for _, l := range r.led {
			if !l.assigned && now >= l.retryAt {
				l.assigned = true
				copies = append(copies, &partitionCopy{pair: newPair(l.topic, l.partition), led: l})
			}
		}
	})
	if len(copies) == 0 {
		return
	}
	_ = r.locate(pairsOf(copies)) // each pair has the error too
	copies = r.releaseFailed(copies)
	r.env.Lock()
	defer r.env.Unlock()
	for _, c := range copies {
		f := r.fetchers[c.source.Leader]
		if f == nil {
			f = &fetcher{runner: r, leader: c.source.Leader, window: partitionsPerFetch}
			r.fetchers[f.leader] = f
			r.spawn(f.run)
		}
		f.inbox = append(f.inbox, c)
	}
}

// releaseFailed schedules a new attempt for each copy with an error, and returns those that continue.
func (r *runner) releaseFailed(copies []*partitionCopy) []*partitionCopy {
	r.env.Lock()
	defer r.env.Unlock()
	return slices.DeleteFunc(copies, func(c *partitionCopy) bool {
		if l, poll := c.led, r.env.Tuning.Poll; c.err != nil {
			l.err, l.assigned, l.retryAt = c.err, false, r.env.Now().Add(l.backoff)
			l.backoff = min(2*l.backoff+poll, 20*poll)
		}
		return c.err != nil || c.led.dropped
	})
}

// trimLoop gives each mirror the log start offset at which its copy began, once the copy has passed it. That offset may
// be within a batch.
func (r *runner) trimLoop() {
	for r.sleep(r.env.Tuning.Poll) {
		var due []*ledPartition
		var writes []logcopy.Write
		r.env.locked(func() {
			for _, l := range r.led {
				if first := l.last.checkpoint.First; l.err == nil && max(l.last.start, l.trimmedTo) < first && first <= l.last.end {
					w := l.last.write()
					w.Start = first
					due, writes = append(due, l), append(writes, w)
				}
			}
		})
		if len(due) == 0 {
			continue
		}
		for i, err := range logcopy.SetStart(r.fenced(linkwire.FenceFor(r.link)), writes...) {
			if err == nil {
				r.env.locked(func() { due[i].trimmedTo = writes[i].Start })
			}
		}
	}
}
