package metrics

import (
	"math"
	"slices"
	"sort"
)

const (
	maxPoints = 24 // observe thins a timeline to this length
	// An estimate is precise if its error is at most preciseMillis or half of the age.
	preciseMillis = 90_000
)

// A timeline estimates when the records of a partition were written, from its end offsets
// at earlier scrapes. Neither times nor offsets decrease along it.
type timeline []point

// point says that the log ended at an offset at a time.
type point struct{ millis, endOffset int64 }

// observe adds the current end of the log.
func (t *timeline) observe(now point) {
	// The log may have been truncated, or the clock set back.
	points := slices.DeleteFunc(*t, func(p point) bool { return p.endOffset > now.endOffset || p.millis > now.millis })
	if n := len(points); n >= 2 && points[n-2].endOffset == now.endOffset {
		points = points[:n-1] // an idle period needs only its two ends
	}
	for len(points) >= maxPoints {
		i := points.leastUsefulPoint(now.millis)
		points = slices.Delete(points, i, i+1)
	}
	*t = append(points, now)
}

// leastUsefulPoint returns the index of the inner point whose removal leaves the smallest gap relative to its
// age, so that resolution falls with age. The age has 1 added to avoid a division by zero.
func (t timeline) leastUsefulPoint(nowMillis int64) (index int) {
	least := math.Inf(1)
	for i := 1; i < len(t)-1; i++ {
		gap := t[i+1].millis - t[i-1].millis
		age := nowMillis - t[i+1].millis + 1
		if relativeGap := float64(gap) / float64(age); relativeGap < least {
			index = i
			least = relativeGap
		}
	}
	return index
}

// firstPointWith returns the index of the first point at which the record at offset existed, or len(t).
func (t timeline) firstPointWith(offset int64) int {
	return sort.Search(len(t), func(i int) bool { return t[i].endOffset > offset })
}

// age estimates the age of the record at offset, as of the last observation. If the record precedes the
// timeline, the result is a lower bound. The timeline must not be empty.
func (t timeline) age(offset int64) (millis int64, precise bool) {
	i, now := t.firstPointWith(offset), t[len(t)-1].millis
	switch i {
	case len(t): // the record has not been written yet
		return 0, true
	case 0: // the record already existed at the first point
		return now - t[0].millis, false
	}
	// The record was written between these two points, so its age is from minAge to minAge+gap.
	from, to := t[i-1], t[i]
	minAge := now - to.millis
	gap := to.millis - from.millis
	// Interpolate, assuming that records were written at a steady rate.
	fractionAfter := float64(to.endOffset-offset-1) / float64(to.endOffset-from.endOffset)
	millis = minAge + int64(fractionAfter*float64(gap))
	precise = gap <= max(preciseMillis, minAge/2)
	return millis, precise
}

// insertTimestamp records that the record at offset, which must be below the end of the log, was written at millis.
// Producers choose timestamps, so millis is clamped to the times of the neighboring points.
func (t *timeline) insertTimestamp(offset, millis int64) {
	i := t.firstPointWith(offset)
	if latest := (*t)[i].millis; millis < 0 || millis > latest {
		millis = latest
	} else if i > 0 {
		millis = max(millis, (*t)[i-1].millis)
	}
	// Two points with the same time enclose the record, so that age returns an exact result for it.
	*t = slices.Insert(*t, i, point{millis, offset}, point{millis, offset + 1})
}
