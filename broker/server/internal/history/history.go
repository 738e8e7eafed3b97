// Package history stores 30 days of downsampled series and cluster events in a bounded directory. FORMAT.md describes
// the files. A series is one metric of a node. It is downsampled to one mean and one maximum per step, an interval of
// 10 seconds, 5 minutes or an hour.
//
// The history is expendable. It is never synced, missing or corrupt parts read as gaps,
// and after a failed write the next one starts a new file. A Store keeps no records in
// memory except the current step of each series, and opens one file at a time. The series of single topics
// and groups are the exception: they are kept only in memory, for a day.
package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"sync"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	// Dir is the history's directory within the data directory.
	Dir = "history"
	// MinBytes is the smallest size limit.
	MinBytes = 1 << 20

	stateFile = Dir + "/state"

	// Durations in milliseconds, the unit of all times in this package.
	minuteMs = 60_000
	hourMs   = 60 * minuteMs
	dayMs    = 24 * hourMs
)

// Store is a node's history. It is safe for concurrent use.
//
// It consists of five streams, each a sequence of files with its own limits of size and age. Three are the
// tiers, which hold the same series at different resolutions, and two hold events. A separate file holds
// the state that the node's health monitor saves for the next process.
type Store struct {
	fs            vfs.FS
	maxStateBytes int64

	mu sync.Mutex // held for one append or one file read
	// loaded is set once load has listed the directory.
	loaded bool
	tiers  [3]tier // finest first
	// Partition and group activity has its own stream, so that it cannot displace the
	// rarer events about nodes and alerts.
	events, activity stream

	usage usageStore // has its own lock
}

// New returns the history in a data directory. It does no I/O.
func New(fsys vfs.FS, maxBytes int64) *Store {
	// The size limit is divided into 16 shares: 12 for the streams and 4 for the state file. spanMs is the
	// time that one file of a stream covers.
	share := max(maxBytes, MinBytes) / 16
	newStream := func(name string, shares, spanMs, retentionMs int64) stream {
		return stream{fs: fsys, name: name, maxBytes: shares * share, spanMs: spanMs, retentionMs: retentionMs}
	}
	return &Store{
		fs: fsys, maxStateBytes: 2 * share, // twice that while it is replaced
		tiers: [...]tier{
			{stream: newStream("10s", 2, hourMs, dayMs), stepMs: 10_000},
			{stream: newStream("5m", 4, dayMs, 30*dayMs), stepMs: 5 * minuteMs},
			{stream: newStream("1h", 3, dayMs, 30*dayMs), stepMs: hourMs},
		},
		events:   newStream("events", 1, dayMs, 30*dayMs),
		activity: newStream("activity", 2, dayMs, 30*dayMs),
	}
}

// load finds the files of earlier processes, once. The caller holds mu. If loaded is set afterwards, the
// store is usable even though load has returned an error.
func (s *Store) load() error {
	if s.loaded {
		return nil
	}
	names, err := s.fs.List(Dir)
	if err != nil {
		return err
	}
	s.loaded = true
	for _, st := range []*stream{&s.tiers[0].stream, &s.tiers[1].stream, &s.tiers[2].stream, &s.events, &s.activity} {
		st.load(names)
		// The size limit may have been lowered. With this value for the current time, nothing expires by
		// age.
		err = cmp.Or(err, st.trim(math.MinInt64, st.maxBytes))
	}
	// The previous process did not write the unfinished steps of the two coarser tiers. Rebuild them from
	// the finest.
	return cmp.Or(err, s.tiers[1].rebuildCurrentStep(&s.tiers[0]), s.tiers[2].rebuildCurrentStep(&s.tiers[0]))
}

// Append stores rows and events. After an error some of them are lost.
func (s *Store) Append(rows []health.Row, events []health.Event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.load()
	if !s.loaded {
		return err
	}
	for _, in := range rows {
		r := newRow(in.At, in.Node)
		copy(r.mean[:], in.Values)
		// A single measurement is its own mean and maximum.
		r.max = r.mean
		for i := range s.tiers {
			err = cmp.Or(err, s.tiers[i].add(r))
		}
	}
	for _, e := range events {
		st := &s.activity
		if e.Kind == "alert" || e.Kind == "node" || e.Kind == "controller" {
			st = &s.events
		}
		payload, _ := json.Marshal(e) // cannot fail for this type
		err = cmp.Or(err, st.append(e.At, payload))
	}
	return err
}

// Flush writes the unfinished step of the finest tier, which a restart would otherwise lose. The coarser
// tiers need no flush, because load rebuilds their unfinished steps from the finest.
func (s *Store) Flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tiers[0].flush()
}

// SaveState replaces the monitor's saved state.
func (s *Store) SaveState(state []byte) error {
	data := appendRecord([]byte(fileHeader), state)
	if int64(len(data)) > s.maxStateBytes {
		return fmt.Errorf("the monitor's state of %d bytes exceeds an eighth of the history's size limit", len(data))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fs.Remove(stateFile + ".tmp") // left by a crash
	if err := createFile(s.fs, stateFile+".tmp", data); err != nil {
		return err
	}
	return s.fs.Rename(stateFile+".tmp", stateFile)
}

// LoadState returns the saved state, or nil if it is missing or corrupt.
func (s *Store) LoadState() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if records, _ := parseFile(readFile(s.fs, stateFile, s.maxStateBytes)); len(records) > 0 {
		return records[0]
	}
	return nil
}
