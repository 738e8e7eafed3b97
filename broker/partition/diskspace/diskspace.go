// Package diskspace tracks the free space of a node's disk, so that writes are
// rejected while a reserve is left for metadata, offset commits and cleanup.
//
//	free space           consequence
//	below 2 × reserve    low: cleanup does not wait for its timers, and frees parts of segments
//	below the reserve    full, until 1.25 × reserve is free: no client data is written
//	below reserve / 2    nothing is appended or compacted
package diskspace

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

const (
	measureInterval   = time.Second
	maxDefaultReserve = 256 << 20
	maxRoomForWrites  = 4 << 30
)

// RoomForWrites is the space above the reserve that a plan of moves leaves free for new records, on a disk of a size.
func RoomForWrites(totalBytes int64) int64 { return min(max(totalBytes, 0)/10, maxRoomForWrites) }

// PausesCopies reports whether planned moves must wait with so much space above the reserve. They may use half of
// RoomForWrites, since a plan's sizes are estimates and omit the journal.
func PausesCopies(totalBytes, usableBytes int64) bool {
	return totalBytes > 0 && usableBytes <= RoomForWrites(totalBytes)/2
}

// A Monitor combines periodic measurements with the writes submitted since. It does no I/O. When
// NextMeasurement is due, the caller starts a measurement and calls BeginMeasurement, and later passes the
// result to EndMeasurement. It reports each write with WriteSubmitted and WriteCompleted. The zero Monitor
// never measures and allows every write.
type Monitor struct {
	enabled           bool  // Configure has been called
	hasMeasurement    bool  // EndMeasurement has been called
	configuredReserve int64 // pawl.disk.reserve.bytes
	total, free       int64 // as last measured; total is 0 if unknown
	full              bool
	journal           Journal

	// Writes continue while the disk is being measured, so free is always somewhat out of date. These running
	// totals bound the error: free may not yet reflect submittedBytes - accountedBytes.
	submittedBytes       int64
	completedBytes       int64
	completedAtLastBegin int64 // completedBytes when the latest measurement began
	accountedBytes       int64 // completedBytes when the measurement that produced free began

	inProgress        bool          // a measurement is in progress
	nextMeasurementAt clock.Instant // when the next one is due
}

// Configure sets the reserve, or the default for -1, and makes a measurement due.
func (m *Monitor) Configure(reserveBytes int64, now clock.Instant) {
	m.enabled = true
	m.configuredReserve = reserveBytes
	m.nextMeasurementAt = now
}

// HasMeasurement reports whether a measurement has ended, with or without a result.
func (m *Monitor) HasMeasurement() bool { return m.hasMeasurement }

// Total is the size of the disk, or 0 if it is unknown.
func (m *Monitor) Total() int64 { return m.total }

// Free is the free space as last measured.
func (m *Monitor) Free() int64 { return m.free }

// Reserve is the free space that client data may not use.
func (m *Monitor) Reserve() int64 {
	if m.configuredReserve < 0 {
		return min(m.total/10, maxDefaultReserve)
	}
	return min(m.configuredReserve, m.total)
}

// Usable is the space left for client data. It is 0 while the disk is full.
func (m *Monitor) Usable() int64 {
	if m.Full() {
		return 0
	}
	return max(m.free-m.Reserve(), 0)
}

// Full reports whether the disk, or the journal volume, was measured to be full.
func (m *Monitor) Full() bool { return m.full || m.journal.Full }

// Low reports whether space should be reclaimed without delay.
func (m *Monitor) Low() bool { return m.free/2 < m.Reserve() }

// AboveLow is the free space that can be used before space is low.
func (m *Monitor) AboveLow() int64 { return max(m.free/2-m.Reserve(), 0) * 2 }

// AllowsWrite reports whether a write may be submitted, judging by the last measurement less the bytes submitted
// since. An essential write, such as one for cleanup, may use half of the reserve. Any other must leave the
// whole reserve, and is rejected while the disk is full. Without a reserve, every write is allowed.
func (m *Monitor) AllowsWrite(essential bool) bool {
	if m.journal.Full && !essential {
		return false
	}
	reserve := m.Reserve()
	if reserve == 0 {
		return true
	}
	if essential && m.estimatedFree() > reserve/2 {
		return true
	}
	return !m.full && m.estimatedFree() > reserve
}

// AllowsCopy reports whether a planned move may copy existing records.
func (m *Monitor) AllowsCopy() bool { return !PausesCopies(m.total, m.estimatedFree()-m.Reserve()) }

// LacksRoom reports whether the disk was measured to have no more than RoomForWrites left.
func (m *Monitor) LacksRoom() bool {
	return m.total > 0 && m.free-m.Reserve() <= RoomForWrites(m.total)
}

func (m *Monitor) estimatedFree() int64 { return m.free - (m.submittedBytes - m.accountedBytes) }

// WriteSubmitted counts a write that was submitted.
func (m *Monitor) WriteSubmitted(bytes int64) { m.submittedBytes += bytes }

// PendingBytes returns the size of the writes that have not ended.
func (m *Monitor) PendingBytes() int64 { return m.submittedBytes - m.completedBytes }

// WriteCompleted counts a write that has ended, and may ask for an early measurement. The headroom is the free
// space above the reserve. A measurement is due once an eighth of the headroom has been written since the
// last one, so measurements become more frequent as the disk fills. To bound their frequency, the headroom
// counts as at least a sixteenth of the reserve.
func (m *Monitor) WriteCompleted(bytes int64, now clock.Instant) {
	m.completedBytes += bytes
	reserve := m.Reserve()
	headroom := max(m.free-reserve, reserve/16)
	if reserve > 0 && m.completedBytes-m.completedAtLastBegin > headroom/8 {
		m.RequestMeasurement(now)
	}
}

// RequestMeasurement asks for a measurement as soon as possible.
func (m *Monitor) RequestMeasurement(now clock.Instant) {
	m.nextMeasurementAt = min(m.nextMeasurementAt, now)
}

// NextMeasurement is when the disk is to be measured, or clock.Never.
func (m *Monitor) NextMeasurement() clock.Instant {
	if !m.enabled || m.inProgress {
		return clock.Never
	}
	return m.nextMeasurementAt
}

// BeginMeasurement notes that a measurement has begun.
func (m *Monitor) BeginMeasurement(now clock.Instant) {
	m.inProgress = true
	m.completedAtLastBegin = m.completedBytes
	m.nextMeasurementAt = now.Add(measureInterval)
}

// EndMeasurement takes the result of the measurement.
func (m *Monitor) EndMeasurement(total, free int64) {
	m.hasMeasurement = true
	m.inProgress = false
	m.accountedBytes = m.completedAtLastBegin
	m.total = total
	m.free = free
	m.full = isFull(total, free, m.Reserve(), m.full)
}

func isFull(total, free, reserve int64, wasFull bool) bool {
	threshold := reserve
	if wasFull {
		// A full disk stays full until a further quarter of the reserve is free, so that the state does not
		// flap. The min keeps that reachable if the reserve is most of the disk.
		threshold += min(threshold, total-threshold) / 4
	}
	return threshold > 0 && free <= threshold
}
