package logdir

// A directory keeps the files of deleted segments for a while, so that new segments can overwrite them. This file limits
// the age and the size of that deleted data (storage.ReusePolicy). Only a checkpoint releases it, so one is forced when
// the data is too old or space is short.

import (
	"math"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage"
)

// Deleted data may take 1/reuseFreeDivisor of the space that is left before the disk counts as low on space.
const reuseFreeDivisor = 4

// SetReuseAge applies pawl.segment.reuse.ms.
func (d *Dir) SetReuseAge(age time.Duration) { d.reuseAge = age }

// ReusableBytes returns the size of the deleted data that was kept for reuse after the last checkpoint.
func (d *Dir) ReusableBytes() int64 { return d.checkpoints.kept.Bytes }

func (d *Dir) reusePolicy(now clock.Instant) storage.ReusePolicy {
	return storage.ReusePolicy{Now: time.Duration(now), MaxAge: d.reuseAge, MaxBytes: d.maxReusableBytes()}
}

// maxReusableBytes shrinks with the free space, and reaches 0 when that is low.
func (d *Dir) maxReusableBytes() int64 {
	switch {
	case d.outOfSpace || !d.Space.HasMeasurement():
		return 0
	case d.Space.Total() == 0: // the size is unknown
		return math.MaxInt64
	}
	return d.Space.AboveLow() / reuseFreeDivisor
}

// keepsTooMuch reports whether a checkpoint must release deleted data for lack of space. It allows twice the limit, so
// that a small change of the free space does not cause a checkpoint.
func (c *checkpointer) keepsTooMuch() bool {
	return c.kept.Bytes > 0 && (c.kept.Bytes+1)/2 > c.dir.maxReusableBytes()
}

// reuseExpiry returns when a checkpoint must release the oldest deleted data, or clock.Never.
func (c *checkpointer) reuseExpiry() clock.Instant {
	if c.kept.Bytes == 0 || c.forced || c.running {
		return clock.Never
	}
	return clock.Instant(c.kept.Since).Add(c.dir.reuseAge)
}
