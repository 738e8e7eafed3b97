package predict

import "slices"

// A writeHistory covers a little more than a week by default.
const (
	historyStepWindows = 20 // windows
	historyPoints      = 540
)

// writeHistory records when the node's logs were written, and so when they will expire.
// Under a growing load, retention frees less than the mean rate suggests.
type writeHistory struct {
	points            []int64 // total after every historyStepWindows, oldest first
	total             int64   // bytes
	windowsSincePoint int64   // since the last point
}

// add takes the bytes written in one window. It stores a point on the first call and then every
// historyStepWindows.
func (h *writeHistory) add(bytes int64) {
	h.total = min(h.total+bytes, maxValue)
	h.windowsSincePoint++
	if h.windowsSincePoint < historyStepWindows && len(h.points) > 0 {
		return
	}
	if len(h.points) == historyPoints {
		h.points = slices.Delete(h.points, 0, 1)
	}
	h.points = append(h.points, h.total)
	h.windowsSincePoint = 0
}

// covers reports whether totalAt knows an age. A nil history knows none.
func (h *writeHistory) covers(age int64) bool {
	return h != nil && age < h.windowsSincePoint+historyStepWindows*int64(len(h.points)-1)
}

// totalAt returns what total was age windows ago, interpolated between points.
func (h *writeHistory) totalAt(age int64) int64 {
	last := int64(len(h.points) - 1)
	if age < h.windowsSincePoint { // between the last point and now
		bytesPerWindow := (h.total - h.points[last]) / h.windowsSincePoint
		return h.total - bytesPerWindow*age
	}
	age -= h.windowsSincePoint
	i := last - age/historyStepWindows // the age lies between points i-1 and i
	bytesPerWindow := (h.points[i] - h.points[i-1]) / historyStepWindows
	return h.points[i] - bytesPerWindow*(age%historyStepWindows)
}
