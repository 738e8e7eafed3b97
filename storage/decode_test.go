package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

func someLog() *Log {
	g := &segment{base: 3, generation: 1}
	v := newLogState(g)
	b := record.NewBuilder().Append(5, nil, []byte("v")).Build(record.Options{})
	b.Assign(3, 2)
	v.addBatch(b, 1)
	v.entriesOnFile, v.pendingEntries = 1, nil
	v.roll(&segment{base: 4, generation: 1})
	b.Assign(4, 2)
	v.addBatch(b, 4096)
	return &Log{state: v, snapshot: encodedSnapshot([]byte("snapshot")), snapshotEnd: 4}
}

func (l *Log) appendTo(b []byte) []byte {
	p := checkpointPayload{fields: b}
	p.addLog(l)
	return joinParts(p.parts())
}

func (l *Log) appendCleanupState(b []byte) []byte {
	p := checkpointPayload{fields: b}
	p.addCleanupState(l)
	return p.fields
}

// FuzzCheckpoint: a checkpoint's contents decode or are refused, and what they
// decode to encodes to the same.
func FuzzCheckpoint(f *testing.F) {
	f.Add(someLog().appendTo(encodeCheckpointHeader(4096, 7, 9, 1)))
	l := someLog()
	l.state.damage = &CorruptionError{File: "f", Pos: 1, What: "w"}
	f.Add(l.appendTo(encodeCheckpointHeader(4096, 7, 9, 1)))
	newest := l.appendCleanupState(l.appendTo(encodeCheckpointHeader(4096, 7, 9, 1)))
	binary.BigEndian.PutUint32(newest, checkpointVersion)
	f.Add(newest)
	withWatermark := appendInts(slices.Clone(newest), l.state.end)
	binary.BigEndian.PutUint32(withWatermark, watermarkVersion)
	f.Add(withWatermark)
	f.Fuzz(func(t *testing.T, b []byte) {
		s := newLogSet(nil)
		c, err := s.decodeCheckpoint(b)
		if err != nil || binary.BigEndian.Uint32(b) < baseCheckpointVersion { // older versions are only read
			return
		}
		again := encodeCheckpointHeader(c.indexInterval, c.firstJournalFile, c.lastGroup, len(c.logs))
		copy(again, b[:4]) // the version
		for _, l := range c.logs {
			if again = l.appendTo(again); binary.BigEndian.Uint32(b) >= checkpointVersion {
				again = l.appendCleanupState(again)
			}
			if binary.BigEndian.Uint32(b) == watermarkVersion {
				again = appendInts(again, l.watermark.encode())
			}
			if l.watermark.isSet && l.watermark.offset > l.state.end {
				t.Fatalf("watermark %d in a log that ends at %d", l.watermark.offset, l.state.end)
			}
		}
		s2 := newLogSet(nil)
		if c2, err := s2.decodeCheckpoint(again); err != nil || len(c2.logs) != len(c.logs) || len(again) != len(b) {
			t.Fatalf("%x became %x, %v", b, again, err)
		}
	})
}

func FuzzIndexEntry(f *testing.F) {
	f.Add(indexEntry{1, 2, 100, 4, 5, 6}.appendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, err := decodeEntry(b); err == nil && !bytes.Equal(e.appendTo(nil), b[:indexEntrySize]) {
			t.Fatalf("%x became %v", b, e)
		}
	})
}

func FuzzLogRecord(f *testing.F) {
	at := segmentPos{log: LogID{Partition: 3}, base: 4, generation: 5, pos: 6}
	last := indexEntry{1, 2, 100, 4, 5, 6}
	for _, r := range []journalRecord{
		{kind: kindBatches, segmentPos: at, batches: []byte("x")},
		{kind: kindExtent, segmentPos: at, extentBytes: 9, firstOffset: 1, offset: 2, headersCRC: 3},
		{kind: kindUnsynced, segmentPos: at, extentBytes: 9, firstOffset: 1, offset: 2, headersCRC: 3},
		{kind: kindSynced, segmentPos: segmentPos{log: at.log}, offset: 2},
		{kind: kindTruncate, segmentPos: at, offset: 2, nextGeneration: 1, shortensSegment: true, entries: 1, lastEntry: last},
		{kind: kindTruncate, segmentPos: segmentPos{log: at.log}, offset: 2, nextGeneration: 1},
		{kind: kindDelete, segmentPos: segmentPos{log: at.log}},
		{kind: kindStart, segmentPos: segmentPos{log: at.log}, offset: 2},
		{kind: kindStart, segmentPos: segmentPos{log: at.log}, offset: 2, startSnapshot: []byte("snapshot")},
		{kind: kindStart, segmentPos: segmentPos{log: at.log}, offset: 2, startParts: someParts()},
		{kind: kindReset, segmentPos: segmentPos{log: at.log}, offset: 2, nextGeneration: 7},
		{kind: kindRoll, segmentPos: at},
		{kind: kindReplace, segmentPos: at, offset: 9, entries: 1, maxTime: 2, times: segmentTimes{3, 4, 5}},
		{kind: kindCompaction, segmentPos: segmentPos{log: at.log}, compaction: Compaction{2, 1, 3}},
		{kind: kindWatermark, segmentPos: segmentPos{log: at.log}, offset: 2},
	} {
		f.Add(r.encode())
	}
	f.Add([]byte{kindWatermark, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeJournalRecord(b)
		if len(b) > 0 && b[0] == kindWatermark && len(b) != watermarkSize {
			if err != nil || r.offset != noWatermark {
				t.Fatalf("the malformed watermark %x became offset %d, %v", b, r.offset, err)
			}
			return
		}
		if err != nil {
			return
		}
		if r.startParts != nil { // adjacent plain parts are merged, so the bytes may differ
			again, err := decodeJournalRecord(r.encode())
			if err != nil || !bytes.Equal(joinParts(again.startParts), joinParts(r.startParts)) {
				t.Fatalf("%x became %x, %v", b, r.encode(), err)
			}
			partSet{}.resolve(r.startParts)
			return
		}
		if got := r.encode(); !bytes.Equal(got, b) && !(r.kind == kindTruncate && !r.shortensSegment && len(got) == len(b)) {
			t.Fatalf("%x became %x", b, got)
		}
		_ = describeRecord(b)
	})
}

func TestConfigOutOfRangeIsRejected(t *testing.T) {
	c := DefaultConfig()
	c.LargeAppend = 0
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "large-append=0") {
		t.Errorf("got %v", err)
	}
}

func TestSegmentNamesParse(t *testing.T) {
	g := &segment{log: LogID{Topic: [16]byte{0xab, 15: 1}, Partition: 12}, base: 34, generation: 5}
	id, at, generation, index, ok := parseSegmentName(trimLogsDir(g.indexName()))
	if !ok || id != g.log || at != g.base || generation != 5 || !index {
		t.Fatal(id, at, generation, index, ok)
	}
}

// TestOlderCheckpoints decodes a checkpoint without what was deleted, which version 3
// added, and one without index entries, which version 2 did.
func TestOlderCheckpoints(t *testing.T) {
	s := &logSet{volume: &volume{indexInterval: 100}, logs: map[LogID]*Log{}}
	id := LogID{Topic: [16]byte{7}, Partition: 3}
	v := newLogState(s.newSegment(id, 5, 2))
	v.end, v.size, v.entriesOnFile = 9, 400, 2
	v.pendingEntries = []indexEntry{{firstOffset: 7, pos: 200, len: 200, numBatches: 1}}
	s.logs[id] = &Log{state: v, snapshotEnd: 5, cold: &coldLogState{startSnapshot: encodedSnapshot([]byte("before"))}}
	head := encodeCheckpointHeader(100, 1, 0, 1)
	three := s.logs[id].appendTo(slices.Clone(head))
	binary.BigEndian.PutUint32(three, 3)
	c, err := s.decodeCheckpoint(three)
	if err != nil || string(c.logs[0].startSnapshot().bytes()) != "before" {
		t.Fatal(c, err)
	}
	two := slices.Clone(three[:len(three)-4-len("before")])
	binary.BigEndian.PutUint32(two, 2)
	c, err = s.decodeCheckpoint(two)
	if err != nil || !slices.Equal(c.logs[0].state.pendingEntries, v.pendingEntries) || c.logs[0].state.entriesOnFile != 2 {
		t.Fatal(c, err)
	}
	const pendingAt = 16 + 4 + 8 + 8 + 4 + 1 + 4 + 8 + 4 + 8 + 8 + 8 // in a log without sealed segments
	at := len(head) + pendingAt
	one := slices.Delete(slices.Clone(two), at, at+4+indexEntrySize)
	binary.BigEndian.PutUint32(one, 1)
	c, err = s.decodeCheckpoint(one)
	if err != nil || len(c.logs[0].state.pendingEntries) > 0 || c.logs[0].state.end != 9 || c.logs[0].snapshotEnd != 5 {
		t.Fatal(c, err)
	}
	two[at+4] ^= 1
	if _, err := s.decodeCheckpoint(two); err == nil {
		t.Fatal("a damaged entry is taken")
	}
}

func FuzzIncrementalCheckpoint(f *testing.F) {
	l := someLog()
	s := &logSet{volume: &volume{indexInterval: 4096}, logs: map[LogID]*Log{l.state.logID(): l}}
	ids := append([]byte{0, 0, 0, incrementalVersion, 1, 2, 3, 4, 0, 0, 0, 1}, make([]byte, 20)...)
	f.Add(joinParts(s.encodeLogs(ids, s.sortedLogIDs(), 7, 9).parts()))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, ok := decodeIncremental(b); ok && 20*len(c.changed)+len(c.payload) > len(b)+20 {
			t.Errorf("%d bytes decode as %d logs and a payload of %d", len(b), len(c.changed), len(c.payload))
		}
	})
}

// someParts has each kind of part.
func someParts() []Part {
	idle := SharedPart([]byte("idle"))
	parts, _ := partSet{}.abbreviate([]Part{{Data: []byte("header")}, idle, {Data: []byte("live")}, idle})
	return parts
}

// someCheckpointParts returns a checkpoint with shared parts and references to them.
func someCheckpointParts() []Part {
	l := someLog()
	resolved, _ := partSet{}.resolve(someParts())
	l.snapshot = snapshotOfParts(resolved)
	l.setStartSnapshot(snapshotOfParts(resolved[:2]))
	for i := range record.Offset(60) {
		l.state.epochs = append(l.state.epochs, EpochStart{record.LeaderEpoch(i), i})
	}
	s := &logSet{volume: &volume{indexInterval: 4096}, logs: map[LogID]*Log{l.state.logID(): l}}
	parts, _ := partSet{}.abbreviate(s.encodeLogs(nil, s.sortedLogIDs(), 7, 9).parts())
	return parts
}

func TestMalformedCheckpointPartsAreRejected(t *testing.T) {
	decode := func(b []byte) error {
		_, err := newLogSet(nil).decodeParts(checkpointParts(b), partSet{})
		return err
	}
	encode := func(parts []Part) []byte { return slices.Concat(encodeCheckpoint(parts)...) }
	valid := encode(someCheckpointParts())
	if err := decode(valid); err != nil {
		t.Fatal(err)
	}
	unknown := SharedPart([]byte("unknown"))
	partAndReference, _ := partSet{}.abbreviate([]Part{unknown, unknown})
	malformed := map[string][]byte{
		"an unknown kind of part": slices.Concat(valid, []byte{partReference + 1}),
		"a surplus part":          encode(append(someCheckpointParts(), SharedPart([]byte("surplus")))),
		"a dangling reference":    encode(append(someCheckpointParts(), partAndReference[1])),
		"a shared first part":     encode([]Part{SharedPart([]byte("header"))}),
		"an unknown version":      encode([]Part{{Data: []byte{0, 0, 0, partsVersion + 1}}}),
	}
	for n := range len(valid) {
		malformed[fmt.Sprint("the first ", n, " bytes")] = valid[:n]
	}
	for name, b := range malformed {
		if err := decode(b); !errors.Is(err, errMalformedCheckpoint) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Adjacent plain parts are merged only up to a limit, so any field that begins a part may begin an encoded one.
func TestCheckpointDecodesFromUnmergedParts(t *testing.T) {
	c, err := newLogSet(nil).decodeParts(someCheckpointParts(), partSet{})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(c.logs[0].snapshot.bytes()), "headeridleliveidle"; got != want {
		t.Errorf("the snapshot is %q, want %q", got, want)
	}
}

func TestMalformedJournalRecordsAreRejected(t *testing.T) {
	for name, b := range map[string][]byte{
		"an unknown kind":     LogID{}.appendTo([]byte{0xff}),
		"an empty append":     (&journalRecord{kind: kindBatches}).encode(),
		"a surplus byte":      append((&journalRecord{kind: kindDelete}).encode(), 0),
		"a negative position": (&journalRecord{kind: kindRoll, segmentPos: segmentPos{pos: -1}}).encode(),
	} {
		if _, err := decodeJournalRecord(b); !errors.Is(err, errMalformedRecord) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlyAMalformedWatermarkRecordIsIgnored(t *testing.T) {
	for _, kind := range []byte{kindWatermark, kindStart} {
		valid := (&journalRecord{kind: kind, offset: 2}).encode()
		r, err := decodeJournalRecord(valid[:len(valid)-1])
		if isIgnored := err == nil && r.offset == noWatermark; isIgnored != (kind == kindWatermark) || !isIgnored && err == nil {
			t.Errorf("a short record of kind %d became offset %d, %v", kind, r.offset, err)
		}
	}
}

// FuzzCheckpointInParts: a checkpoint in parts decodes as the concatenation of its parts does, or is rejected.
func FuzzCheckpointInParts(f *testing.F) {
	valid := slices.Concat(encodeCheckpoint(someCheckpointParts())...)
	f.Add(valid)
	f.Add(valid[:len(valid)/2])
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := newLogSet(nil).decodeParts(checkpointParts(b), partSet{})
		if err != nil {
			return
		}
		resolved, _ := partSet{}.resolve(checkpointParts(b))
		want, err := newLogSet(nil).decodeCheckpoint(joinParts(resolved))
		if err != nil || len(got.logs) != len(want.logs) {
			t.Fatalf("%d logs in parts, but %d in their concatenation: %v", len(got.logs), len(want.logs), err)
		}
		for i, l := range got.logs {
			if !bytes.Equal(l.appendTo(nil), want.logs[i].appendTo(nil)) {
				t.Fatalf("log %d differs", i)
			}
		}
	})
}

func FuzzMarkerName(f *testing.F) {
	f.Add(trimLogsDir((&reusedFile{seg: &segment{base: 5, generation: 2}, newestStale: -1}).markerName()))
	f.Fuzz(func(t *testing.T, name string) {
		key, newestStale, ok := parseMarkerName(name)
		if !ok || key.base < 0 || key.log.Partition < 0 {
			return
		}
		r := reusedFile{seg: &segment{log: key.log, base: record.Offset(key.base), generation: key.generation}, newestStale: newestStale}
		if again, timestamp, ok := parseMarkerName(trimLogsDir(r.markerName())); !ok || again != key || timestamp != newestStale {
			t.Errorf("%q becomes %q", name, r.markerName())
		}
	})
}
