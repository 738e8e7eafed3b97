package journal

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestBufferKeepsRecordsUntilItsReuse(t *testing.T) {
	d := newDisk(t)
	j, _ := open(t, d, small, From{})
	var want []string
	for _, letter := range "abcdefghij" {
		want = append(want, strings.Repeat(string(letter), 3000))
		must(t, j.put(want[len(want)-1]))
	}
	var pending [][]byte
	var got []string
	take := func() error {
		for _, r := range pending {
			got = append(got, string(r))
		}
		pending = nil
		return nil
	}
	end, err := Scan(d, "j", From{Seq: 1, Buffer: &Buffer{BeforeReuse: take}}, func(g Group) error {
		pending = append(pending, g.Records...)
		return nil
	})
	must(t, err)
	must(t, take())
	if end.Seq < 3 || !slices.Equal(got, want) {
		t.Errorf("the records of %d files differ from those written", end.Seq)
	}
}

// Open rewrites the last groups, after it has read an incomplete next file into the same buffer.
func TestBufferKeepsTheUnsyncedTail(t *testing.T) {
	d := newDisk(t)
	j, _ := open(t, d, small, From{})
	must(t, j.put("last"))
	next, err := d.Create(filePath("j", 2))
	must(t, err)
	_, err = next.WriteAt(make([]byte, 2*sectorSize), 0)
	must(t, err)
	for range 2 {
		if _, got := open(t, d, small, From{Seq: 1, Buffer: new(Buffer)}); !slices.Equal(got, []string{"last"}) {
			t.Fatalf("records %q, want the last", got)
		}
	}
}

func TestBufferReadsAFileInChunks(t *testing.T) {
	fsys := vfs.OS(t.TempDir())
	want := bytes.Repeat([]byte("seven b"), 2*readChunkBytes/7+100)
	f, err := fsys.Create("f")
	must(t, err)
	defer f.Close()
	_, err = f.WriteAt(want, 0)
	must(t, err)
	got, err := readFile(fsys, "f")
	must(t, err)
	if !bytes.Equal(got, want) {
		t.Errorf("read %d bytes that differ from the %d written", len(got), len(want))
	}
}

// A mapped page whose sync has failed may revert during the scan. Its group must not be taken for durable.
func TestOpenRejectsAnUnsyncedGroupThatChanges(t *testing.T) {
	d := newDisk(t)
	j, _ := open(t, d, small, From{})
	must(t, j.put("last"))
	_, err := Open(d, "j", small, From{Seq: 1}, func(g Group) error {
		clear(g.Records[0])
		return nil
	})
	if _, corrupt := errors.AsType[*vfs.CorruptionError](err); err == nil || corrupt {
		t.Errorf("got %v, want an error that is not corruption", err)
	}
}
