// Package trash decides when the trash gives up a deleted topic or a held retention: when its time has passed, when the
// trash has too many topics, or when a broker needs the space. metadata/trash.go describes the entries.
package trash

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// maxTopics bounds the deleted topics that the cluster keeps replicating.
	maxTopics = 10_000
	// maxBatch bounds the entries of one sweep or eviction.
	maxBatch      = 1000
	sweepInterval = 500 * time.Millisecond
)

// Decision is a batch of records to propose, and the log lines that explain it.
type Decision struct {
	Records    []metadata.Record
	LogEntries []component.LogEntry
	// Evicted has the effects of the entries that are given up before their time.
	Evicted []impact.Effect
}

// evict is giveUp before the entry's time has passed.
func (d *Decision) evict(t *metadata.Topic, reason string) {
	d.giveUp(t, slog.LevelWarn, reason)
	d.Evicted = append(d.Evicted, impact.Evict(t.OriginalName(), t.InTrash(), reason))
}

// giveUp purges a deleted topic, or ends the held retention of another.
func (d *Decision) giveUp(t *metadata.Topic, level slog.Level, reason string) {
	r, text := metadata.Record(&metadata.RemoveTopic{ID: t.ID}), "purging a topic from the trash"
	if !t.InTrash() {
		r, text = t.TrashRecord(metadata.Trash{}), "applying a lowered retention"
	}
	d.Records = append(d.Records, r)
	d.LogEntries = append(d.LogEntries, component.LogEntry{Level: level, Text: text, Attrs: []slog.Attr{slog.String("topic", t.Name), slog.String("reason", reason)}})
}

// oldestFirst returns the entries of the trash. Those without a time come last.
func oldestFirst(image metadata.Image) []*metadata.Topic {
	return slices.SortedStableFunc(image.Trash(), func(a, b *metadata.Topic) int {
		return cmp.Compare(uint64(a.Trash.Since-1), uint64(b.Trash.Since-1))
	})
}

// Sweeper expires the trash on the active controller. It reads an entry's age from the cluster time once, and then
// counts on the monotonic clock, so a jump of all wall clocks matters only if the controller changes too.
type Sweeper struct {
	nextAt    clock.Instant
	deadlines map[entry]clock.Instant
}

type entry struct {
	topic metadata.TopicID
	since record.Timestamp
}

// Sweep returns the changes that are due. clusterTime is 0 if it is unknown.
func (s *Sweeper) Sweep(image metadata.Image, now clock.Instant, clusterTime record.Timestamp) (d Decision) {
	if now < s.nextAt || clusterTime == 0 {
		return d
	}
	s.nextAt = now.Add(sweepInterval)
	known := s.deadlines
	s.deadlines = make(map[entry]clock.Instant, len(known))
	deleted := 0
	for _, t := range slices.Backward(oldestFirst(image)) {
		trash := t.Trash
		trash.Since = cmp.Or(trash.Since, clusterTime)
		deadline, ok := known[entry{t.ID, trash.Since}]
		if !ok {
			age := min(max(int64(clusterTime-trash.Since), 0), trash.KeepMillis)
			deadline = now.Add(time.Duration(trash.KeepMillis-age) * time.Millisecond)
		}
		s.deadlines[entry{t.ID, trash.Since}] = deadline
		if t.InTrash() {
			deleted++
		}
		switch {
		case len(d.Records) == maxBatch:
		case trash != t.Trash:
			d.Records = append(d.Records, t.TrashRecord(trash))
		case now >= deadline:
			d.giveUp(t, slog.LevelInfo, metadata.TrashRetentionConfig+" has passed")
		case t.InTrash() && deleted > maxTopics:
			d.evict(t, "the trash has too many topics")
		}
	}
	return d
}
