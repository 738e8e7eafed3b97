package history

import (
	"encoding/hex"
	"errors"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const epoch = 20_000 * dayMs

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func rowAt(at, value int64) []health.Row {
	return []health.Row{{At: at, Node: 1, Values: slices.Repeat([]int64{value}, health.Columns)}}
}

func event(at int64, kind string) []health.Event {
	return []health.Event{{At: at, Kind: kind, Text: strings.Repeat("x", 100)}}
}

func points(t *testing.T, s *Store, from, to int64, limit int) []Point {
	t.Helper()
	series, err := s.Series(Query{Names: []string{"bytes_in"}, From: from, To: to, MaxPoints: limit})
	if err != nil || len(series) != 1 {
		t.Fatalf("%v, %v", series, err)
	}
	return series[0].Points
}

func events(t *testing.T, s *Store, kind string) []health.Event {
	t.Helper()
	found, err := s.Events(EventQuery{To: math.MaxInt64, Limit: maxEvents, Match: func(e *health.Event) bool { return e.Kind == kind }})
	must(t, err)
	return found
}

func files(t *testing.T, dir string) (names []string, bytes int64) {
	names, err := filepath.Glob(filepath.Join(dir, Dir, "*"))
	must(t, err)
	for _, name := range names {
		info, err := os.Stat(name)
		must(t, err)
		bytes += info.Size()
	}
	return names, bytes
}

func TestDownsamplingAcrossRestarts(t *testing.T) {
	fsys := vfs.OS(t.TempDir())
	s := New(fsys, MinBytes)
	for i := range int64(720) {
		must(t, s.Append(rowAt(epoch+i*10_000, 2*i), nil))
		if i%100 == 7 {
			must(t, s.Flush())
			s = New(fsys, MinBytes)
		}
	}
	must(t, s.Append(rowAt(epoch+2*hourMs-1, health.Missing), nil))
	for _, count := range []int64{2, 24, 120, 720} {
		var want []Point
		for i, n := int64(0), 720/count; i < 720; i += n {
			want = append(want, Point{epoch + i*10_000, 2*i + n - 1, 2 * (i + n - 1)})
		}
		if got := points(t, s, epoch, epoch+2*hourMs, int(count)); !reflect.DeepEqual(got, want) {
			t.Errorf("%d points: %v, want %v", count, got, want)
		}
	}
}

func TestThirtyDaysWithinTheSmallestLimit(t *testing.T) {
	dir := t.TempDir()
	s, end := New(vfs.OS(dir), MinBytes), int64(epoch+35*dayMs)
	for at := int64(epoch); at < end; at += 5 * minuteMs {
		must(t, s.Append(rowAt(at, 1<<40), event(at, "isr")))
		if at%dayMs == 0 {
			must(t, s.Append(nil, event(at, "alert")))
			must(t, s.SaveState(make([]byte, MinBytes/9)))
			if _, size := files(t, dir); size > MinBytes {
				t.Fatalf("%d bytes", size)
			}
		}
	}
	s = New(vfs.OS(dir), MinBytes)
	if got := len(points(t, s, end-30*dayMs, end, 2000)); got != 30*24 {
		t.Errorf("%d points, want one for each hour", got)
	}
	if got := events(t, s, "alert"); len(got) != 31 || got[0].At != end-dayMs {
		t.Errorf("%d alerts, want those of 30 days and today, newest first", len(got))
	}
	must(t, s.Append(nil, event(end+1000*dayMs, "alert")))
	if got := len(events(t, s, "alert")); got < 30 {
		t.Errorf("a clock jump left %d alerts", got)
	}
}

// The documented capacity assumes values of five bytes, such as gigabytes per second.
func TestCapacityOfTheDefaultLimit(t *testing.T) {
	r := newRow(epoch, 1000)
	for i := range r.mean {
		r.mean[i], r.max[i] = 1<<32, 1<<33
	}
	s := New(nil, 64<<20)
	for i, nodes := range []int64{5, 10, 95} {
		tier := &s.tiers[i]
		if need := nodes * (tier.retentionMs + tier.spanMs) / tier.stepMs * int64(recordHeaderBytes+len(r.encode())); need > tier.maxBytes-maxSegmentBytes {
			t.Errorf("%s: %d nodes need %d of %d bytes", tier.name, nodes, need, tier.maxBytes)
		}
	}
}

func TestDamageLosesOnlyOldRecords(t *testing.T) {
	for name, c := range map[string]struct {
		damage func([]byte) []byte
		left   int
	}{
		"torn":          {func(b []byte) []byte { return b[:len(b)-1] }, 2},
		"flipped":       {func(b []byte) []byte { b[len(b)/2] ^= 1; return b }, 1},
		"zeroed":        {func(b []byte) []byte { clear(b[len(fileHeader):]); return b }, 0},
		"empty":         {func([]byte) []byte { return nil }, 0},
		"newer version": {func(b []byte) []byte { b[len(fileHeader)-1]++; return b }, 0},
	} {
		dir := t.TempDir()
		s := New(vfs.OS(dir), MinBytes)
		must(t, s.Append(nil, slices.Repeat(event(epoch, "node"), 3)))
		if must(t, s.SaveState([]byte("state"))); string(s.LoadState()) != "state" {
			t.Fatalf("state %q", s.LoadState())
		}
		names, _ := files(t, dir)
		for _, file := range names {
			data, err := os.ReadFile(file)
			must(t, errors.Join(err, os.WriteFile(file, c.damage(data), 0o600)))
		}
		s = New(vfs.OS(dir), MinBytes)
		must(t, s.Append(nil, event(epoch, "node")))
		if got := len(events(t, s, "node")); got != c.left+1 || s.LoadState() != nil {
			t.Errorf("%s: %d events, state %q", name, got, s.LoadState())
		}
	}
}

func TestWritesResumeAfterDeletionAndAFullDisk(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 1000), 0o600))
	fsys, err := vfs.WithBudget(vfs.OS(dir), 1000)
	must(t, err)
	s := New(fsys, MinBytes)
	err = s.Append(nil, event(epoch, "node"))
	if names, _ := files(t, dir); !errors.Is(err, vfs.ErrNoSpace) || len(names) > 0 {
		t.Errorf("full disk: %v, files %v", err, names)
	}
	must(t, fsys.Remove("ballast"))
	must(t, s.Append(nil, event(epoch, "node")))
	must(t, os.RemoveAll(filepath.Join(dir, Dir)))
	must(t, s.Append(nil, event(epoch+1, "node")))
	if got := events(t, s, "node"); len(got) != 1 || got[0].At != epoch+1 {
		t.Errorf("%v", got)
	}
}

func TestInvalidQueries(t *testing.T) {
	s := New(vfs.OS(t.TempDir()), MinBytes)
	for _, q := range []Query{{}, {From: -1, To: 1}, {To: 1, MaxPoints: -1}, {To: 1, Names: []string{"x"}}} {
		if _, err := s.Series(q); !errors.Is(err, ErrInvalidQuery) {
			t.Errorf("%+v: %v", q, err)
		}
	}
	must(t, s.Append(rowAt(epoch, 1), nil))
	if got := points(t, s, 0, math.MaxInt64, 1); len(got) != 1 {
		t.Errorf("%v", got)
	}
}

func TestFormat(t *testing.T) {
	if got := hex.EncodeToString(appendRecord([]byte(fileHeader), []byte("123456789"))); got != "5041574c48495301"+"00000009"+"e3069283"+"313233343536373839" {
		t.Errorf("file %s", got)
	}
	want := newRow(64, 1)
	want.mean[0], want.max[0] = 2, 5
	if got, ok := decodeRow([]byte{0x80, 1, 2, 4, 6}); !ok || got != want {
		t.Errorf("row with fewer columns: %v", got)
	}
	if got, ok := decodeRow(append(want.encode(), 2, 2)); !ok || got != want {
		t.Errorf("row with more columns: %v", got)
	}
}

func FuzzFile(f *testing.F) {
	r := newRow(epoch, 1)
	f.Add(r.encode())
	f.Add(appendRecord([]byte(fileHeader), r.encode()))
	f.Fuzz(func(t *testing.T, data []byte) {
		records, intact := parseFile(data)
		again := []byte(fileHeader)
		for _, record := range records {
			again = appendRecord(again, record)
		}
		if intact != slices.Equal(again, data) {
			t.Fatalf("intact=%t, but the records encode to %x", intact, again)
		}
		if r, ok := decodeRow(data); ok {
			if same, _ := decodeRow(r.encode()); same != r {
				t.Fatalf("%v became %v", r, same)
			}
		}
	})
}
