package predict

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file saves and restores what a Predictor has learned. The predictor measures the node once per window
// (Config.Window). From that it learns rates, such as the bytes written to a log per window, and baselines, which are
// the usual latencies of disks and of links to other nodes. A Trigger counts bad windows to decide whether a warning
// fires.

// The saved state is a sequence of varints, in the order of stateCodec.predictor. It stays
// below 64 KiB, plus 1 KiB for each data directory after the first. The history store adds the
// checksum.
const (
	stateVersion = 1
	maxSavedLogs = 600
	maxSavedDirs = 64
)

var errInvalidState = errors.New("saved prediction state is malformed or of an unknown version")

// MarshalBinary returns what must survive a restart: baselines, incident counts, triggers,
// the write history and the rates of the busiest logs.
func (p *Predictor) MarshalBinary() ([]byte, error) {
	var c stateCodec
	c.predictor(p)
	return c.data, nil
}

// UnmarshalBinary restores saved state before the first Observe. An error changes nothing.
func (p *Predictor) UnmarshalBinary(data []byte) error {
	c := stateCodec{data: data, reading: true}
	restored := New(p.cfg)
	c.predictor(restored)
	if c.failed || len(c.data) > 0 {
		return errInvalidState
	}
	*p = *restored
	return nil
}

// stateCodec reads or writes each field that it visits, so the two directions cannot differ. Each method is named after
// the part of the state that it visits.
type stateCodec struct {
	data            []byte
	reading, failed bool
}

// value writes and returns v. When reading, it ignores v and returns the next value, which must be in [lowest,
// highest]. So `x = c.value(x, ...)` serves both directions, and so does a loop over c.value(len(list), ...).
// After a failure it returns lowest.
func (c *stateCodec) value(v, lowest, highest int64) int64 {
	if !c.reading {
		c.data = binary.AppendVarint(c.data, v)
		return v
	}
	v, n := binary.Varint(c.data)
	if n <= 0 || v < lowest || v > highest {
		c.failed, c.data = true, nil
		return lowest
	}
	c.data = c.data[n:]
	return v
}

// predictor visits the whole state, and so defines the format.
func (c *stateCodec) predictor(p *Predictor) {
	// The range admits only stateVersion, so reading any other version fails.
	c.value(stateVersion, stateVersion, stateVersion)
	// When reading, window is the length with which the state was saved.
	window := c.value(int64(p.cfg.Window), 1, maxValue)
	first := &p.dirs[0]
	c.trigger(&first.space.trigger)
	c.trigger(&first.disk.trigger)
	c.trigger(&p.links.anyLink)
	c.trigger(&p.links.allLinks)
	c.trigger(&p.ioErrors.trigger)
	c.trigger(&p.crashes.trigger)
	for _, d := range []*incidentDetector{&p.ioErrors, &p.crashes} {
		d.recent = c.value(d.recent, 0, maxValue)
		d.longTerm = c.value(d.longTerm, 0, maxValue)
	}
	c.baseline(&first.disk.latency.baseline)
	c.links(&p.links)
	c.steadyRate(&first.space.otherGrowth)
	c.space(&p.space)
	c.additionalDirs(p)
	// The space forecast's rates are per window, so discard them if the window has another length now.
	if window != int64(p.cfg.Window) {
		p.space = spaceForecaster{}
		for i := range p.dirs {
			p.dirs[i].space = dirSpace{}
		}
	}
}

// additionalDirs visits the data directories after the first. A node with one directory writes nothing here, not even a
// count, so that releases that support only one directory can read its state.
func (c *stateCodec) additionalDirs(p *Predictor) {
	if c.reading && len(c.data) == 0 {
		return
	}
	if !c.reading && len(p.dirs) == 1 {
		return
	}
	n := c.value(int64(min(len(p.dirs)-1, maxSavedDirs)), 1, maxSavedDirs)
	if c.reading {
		p.dirs = append(p.dirs, make([]directory, n)...)
	}
	for i := range n {
		d := &p.dirs[i+1]
		d.key = dirKey(c.value(int64(d.key), 0, maxValue))
		c.trigger(&d.space.trigger)
		c.trigger(&d.disk.trigger)
		c.steadyRate(&d.space.otherGrowth)
		c.baseline(&d.disk.latency.baseline)
	}
}

func (c *stateCodec) trigger(t *Trigger) {
	firing := int64(0)
	if t.firing {
		firing = 1
	}
	t.count = c.value(t.count, 0, maxValue)
	t.firing = c.value(firing, 0, 1) == 1
}

func (c *stateCodec) baseline(b *baseline) {
	for i := range b {
		b[i].micros = c.value(b[i].micros, 0, maxValue)
		b[i].count = c.value(b[i].count, 0, baselineTimeConstant)
	}
}

func (c *stateCodec) links(d *linkDetector) {
	count := c.value(int64(len(d.links)), 0, maxLinks)
	for i := range count {
		var peer int64
		if !c.reading {
			peer = int64(d.links[i].peer)
		}
		peer = c.value(peer, 0, math.MaxInt32)
		l := d.ensureLink(metadata.NodeID(peer)) // adds the link when reading
		c.baseline(&l.baseline)
	}
}

func (c *stateCodec) steadyRate(r *steadyRate) {
	c.rate(&r.rate)
	for i, v := range r.blocks {
		r.blocks[i] = c.value(v, -maxValue, maxValue)
	}
}

func (c *stateCodec) space(f *spaceForecaster) {
	c.history(&f.history)
	// Save only the busiest logs. When reading, keys is empty and ensureLogRate adds each log.
	keys := slices.Sorted(maps.Keys(f.logs))
	slices.SortStableFunc(keys, func(a, b logKey) int { return cmp.Compare(f.logs[b].slow, f.logs[a].slow) })
	count := c.value(int64(min(len(keys), maxSavedLogs)), 0, maxSavedLogs)
	for i := range count {
		var key int64
		if !c.reading {
			key = int64(keys[i])
		}
		key = c.value(key, 0, maxValue)
		c.rate(&f.ensureLogRate(logKey(key)).rate)
	}
}

func (c *stateCodec) history(h *writeHistory) {
	h.total = c.value(h.total, 0, maxValue)
	h.windowsSincePoint = c.value(h.windowsSincePoint, 0, historyStepWindows-1)
	n := c.value(int64(len(h.points)), 0, historyPoints)
	if c.reading {
		h.points = make([]int64, n)
	}
	for i, v := range h.points {
		h.points[i] = c.value(v, 0, h.total)
	}
}

func (c *stateCodec) rate(r *rate) {
	r.fast = c.value(r.fast, -maxValue, maxValue)
	r.slow = c.value(r.slow, -maxValue, maxValue)
	r.count = c.value(r.count, 0, slowTimeConstant)
}
