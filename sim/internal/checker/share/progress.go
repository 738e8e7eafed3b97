package share

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks how far a share group has got in a partition (a share partition). A record is finished if it is
// below the start offset, or if the share coordinator has stored it as Acknowledged or Archived. The lag is the
// number of unfinished offsets below the high watermark.
//
// A group may finish some records without processing them (partition.maySkip): transaction markers, aborted records
// under read_committed, and records that retention or compaction may have removed.

// Progress is the stored state of a share partition at one time.
type Progress struct {
	partition     *partition
	epoch         *stateEpoch   // the state since the last reset of the offsets; nil if nothing is stored
	start         record.Offset // noOffset until the leader has chosen one
	finished      int64         // the number of finished offsets from start on
	highWatermark record.Offset
}

// Progress returns the present state of a share partition, for CheckDescription.
func (c *Checker) Progress(key Key) Progress {
	p := c.partition(key)
	progress := Progress{partition: p, epoch: p.current(), highWatermark: p.log.HighWatermark()}
	if e := progress.epoch; e != nil {
		progress.start = e.start
		for offset := max(e.start, 0); offset < progress.highWatermark; offset++ {
			if e.isFinished(offset) {
				progress.finished++
			}
		}
	}
	return progress
}

// CheckDescription checks a partition in a DescribeShareGroupOffsets response. before is its Progress from when the
// request was sent. The start offset and the lag (KIP-1226) must have been true at some time since.
func (c *Checker) CheckDescription(before Progress, got *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, hasLag bool) {
	p, e := before.partition, before.epoch
	// Nothing can be checked if the state was absent, or has been reset or deleted since. An operator's request to
	// delete it (a reset to noOffset) is enough, because the group coordinator stops describing the partition as soon
	// as it has decided to delete it.
	mayBeDeleting := record.Offset(got.StartOffset) == noOffset && c.mayReset(p, noOffset)
	if _, exists := c.host.Topic(p.Log.Topic); !exists || e == nil || e != p.current() || mayBeDeleting {
		return
	}
	c.host.Count("offsets described")
	if start := record.Offset(got.StartOffset); start < before.start || start > e.start {
		c.host.Violate(CheckDescription, "wrong start offset: %v has %d, want %d to %d", p, start, before.start, e.start)
	}
	if !hasLag || before.start == noOffset || got.Lag < 0 { // a negative lag is unknown
		return
	}
	// Appends raise the lag, and finished records lower it. So the upper bound combines the present high watermark
	// with the earlier state, and the lower bound the earlier high watermark with the present state.
	atMost := int64(p.log.HighWatermark()-before.start) - before.finished
	var atLeast int64
	for _, r := range p.log.CommittedFrom(e.start) {
		if r.Offset < before.highWatermark && !p.maySkip(r) && !e.isFinished(r.Offset) {
			atLeast++
		}
	}
	if got.Lag < atLeast || got.Lag > atMost {
		c.host.Violate(CheckDescription, "wrong lag: %v has %d, want %d to %d", p, got.Lag, atLeast, atMost)
	}
}

// Backlog counts the committed records from a share partition's start offset on.
func (c *Checker) Backlog(key Key) int64 {
	p := c.partition(key)
	if e := p.current(); e != nil && e.start != noOffset {
		return int64(len(p.log.CommittedFrom(e.start)))
	}
	return int64(len(p.log.CommittedFrom(0)))
}

// Unfinished describes the first committed record that a group has yet to finish, or returns "". It ignores records
// that the group may skip, unless their dead letter has yet to be written (Archiving).
func (c *Checker) Unfinished(key Key) string {
	p := c.partition(key)
	e := p.current()
	if e == nil || e.start == noOffset {
		return fmt.Sprintf("a share partition has no start offset: %v", p)
	}
	for _, r := range p.log.CommittedFrom(e.start) {
		if e.record(r.Offset).stored == Archiving || !e.isFinished(r.Offset) && !p.maySkip(r) {
			return fmt.Sprintf("a record is not finished: %v, offset %d in state %d, start offset %d",
				p, r.Offset, e.record(r.Offset).stored, e.start)
		}
	}
	return ""
}
