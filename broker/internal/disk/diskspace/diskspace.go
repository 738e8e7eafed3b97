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
	measureEvery      = time.Second
	maxDefaultReserve = 256 << 20
)

// A Monitor combines periodic measurements with the writes issued since. It does no I/O. When
// NextMeasurement is due, the caller starts a measurement and calls Measuring, and later passes the result
// to Measured. It reports each write with Issued and Completed. The zero Monitor never measures and allows
// every write.
type Monitor struct {
	started, known bool  // Configure has been called; Measured has been called
	configured     int64 // pawl.disk.reserve.bytes
	total, free    int64 // as last measured; total is 0 if unknown
	full           bool

	// Writes continue while the disk is being measured, so free is always somewhat out of date. These running
	// totals of bytes bound the error:
	//   - issued counts the writes that were submitted.
	//   - completed counts the writes that have ended.
	//   - measuring is the value of completed when the latest measurement began.
	//   - measured is the value of completed when the measurement that produced free began.
	//
	// The difference of issued and measured is the bytes that free may not account for yet.
	issued, completed, measuring, measured int64

	outstanding bool          // a measurement is in progress
	measureAt   clock.Instant // when the next one is due
}

// Configure sets the reserve, or the default for -1, and makes a measurement due.
func (m *Monitor) Configure(reserveBytes int64, now clock.Instant) {
	m.started, m.configured, m.measureAt = true, reserveBytes, now
}

// Known reports whether a measurement has ended, with or without a result.
func (m *Monitor) Known() bool { return m.known }

// Total is the size of the disk, or 0 if it is unknown.
func (m *Monitor) Total() int64 { return m.total }

// Free is the free space as last measured.
func (m *Monitor) Free() int64 { return m.free }

// Reserve is the free space that client data may not use.
func (m *Monitor) Reserve() int64 {
	if m.configured < 0 {
		return min(m.total/10, maxDefaultReserve)
	}
	return min(m.configured, m.total)
}

// Usable is the space left for client data. It is 0 while the disk is full.
func (m *Monitor) Usable() int64 {
	if m.full {
		return 0
	}
	return max(m.free-m.Reserve(), 0)
}

// Full reports whether the disk was measured to be full.
func (m *Monitor) Full() bool { return m.full }

// Low reports whether space should be reclaimed without delay.
func (m *Monitor) Low() bool { return m.free/2 < m.Reserve() }

// Allows reports whether a write may be issued, judging by the last measurement less the bytes issued
// since. An essential write, such as one for cleanup, may use half of the reserve. Any other must leave the
// whole reserve, and is rejected while the disk is full. Without a reserve, every write is allowed.
func (m *Monitor) Allows(essential bool) bool {
	reserve, estimate := m.Reserve(), m.free-(m.issued-m.measured)
	return reserve == 0 || essential && estimate > reserve/2 || !m.full && estimate > reserve
}

// Issued counts a write that was submitted.
func (m *Monitor) Issued(bytes int64) { m.issued += bytes }

// Completed counts a write that has ended, and may ask for an early measurement. The headroom is the free
// space above the reserve. A measurement is due once an eighth of the headroom has been written since the
// last one, so measurements become more frequent as the disk fills. To bound their frequency, the headroom
// counts as at least a sixteenth of the reserve.
func (m *Monitor) Completed(bytes int64, now clock.Instant) {
	m.completed += bytes
	if reserve := m.Reserve(); reserve > 0 && m.completed-m.measuring > max(m.free-reserve, reserve/16)/8 {
		m.Remeasure(now)
	}
}

// Remeasure asks for a measurement as soon as possible.
func (m *Monitor) Remeasure(now clock.Instant) { m.measureAt = min(m.measureAt, now) }

// NextMeasurement is when the disk is to be measured, or clock.Never.
func (m *Monitor) NextMeasurement() clock.Instant {
	if !m.started || m.outstanding {
		return clock.Never
	}
	return m.measureAt
}

// Measuring notes that a measurement has begun.
func (m *Monitor) Measuring(now clock.Instant) {
	m.outstanding, m.measuring, m.measureAt = true, m.completed, now.Add(measureEvery)
}

// Measured takes the result of the measurement.
func (m *Monitor) Measured(total, free int64) {
	m.known = true
	m.outstanding, m.measured, m.total, m.free = false, m.measuring, total, free
	threshold := m.Reserve()
	if m.full {
		// A full disk stays full until a further quarter of the reserve is free, so that the state does not
		// flap. The min keeps that reachable if the reserve is most of the disk.
		threshold += min(threshold, total-threshold) / 4
	}
	m.full = threshold > 0 && free <= threshold
}
