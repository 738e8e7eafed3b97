package simdisk_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestUnlinkedFileKeepsItsSpaceWhileOpen(t *testing.T) {
	d := simdisk.New()
	d.SetCapacity(1000)
	expect := func(open int, bytes int64) {
		t.Helper()
		space, err := vfs.SpaceOf(d)
		must(t, err)
		if d.OpenFiles() != open || d.UnlinkedBytes() != bytes || space != (vfs.Space{Total: 1000, Free: 1000 - bytes}) {
			t.Fatalf("%d open, %d bytes unlinked, %+v; want %d and %d", d.OpenFiles(), d.UnlinkedBytes(), space, open, bytes)
		}
	}
	a := create(t, d, "a", "12345")
	create(t, d, "b", "123")
	must(t, d.Rename("a", "b"))
	must(t, d.Remove("b"))
	expect(2, 8)
	must(t, a.Close())
	expect(1, 3)
	d = d.Kill()
	expect(0, 0)
}

func TestDescriptorLimit(t *testing.T) {
	d := simdisk.New()
	d.SetMaxOpen(1)
	d = d.Kill()
	a := create(t, d, "a", "")
	_, createErr := d.Create("b")
	_, openErr := d.Open("a")
	_, listErr := d.List("")
	for i, err := range []error{createErr, openErr, listErr, d.SyncDir("")} {
		if !vfs.OutOfDescriptors(err) {
			t.Errorf("call %d: got %v, want EMFILE", i, err)
		}
	}
	must(t, a.Close())
	create(t, d, "b", "")
}
