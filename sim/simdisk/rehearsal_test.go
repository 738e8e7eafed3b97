package simdisk_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
)

func TestCopyAfterCrashEqualsACrashAndLeavesTheDiskAlone(t *testing.T) {
	for seed := range uint64(50) {
		disk := simdisk.New()
		file, err := disk.Create("a")
		if err != nil {
			t.Fatal(err)
		}
		_, errSynced := file.WriteAt(bytes.Repeat([]byte("s"), 2000), 0)
		errSync := errors.Join(file.Sync(), disk.SyncDir(""))
		_, errUnsynced := file.WriteAt(bytes.Repeat([]byte("u"), 2000), 1000)
		if err := errors.Join(errSynced, errSync, errUnsynced, disk.Mkdir("d"), disk.Rename("a", "b")); err != nil {
			t.Fatal(err)
		}
		before := disk.Contents()
		disk.CopyAfterCrash(rand.New(rand.NewPCG(seed, 1)))
		copied := disk.CopyAfterCrash(rand.New(rand.NewPCG(seed, 2)))
		if !reflect.DeepEqual(disk.Contents(), before) {
			t.Fatalf("seed %d: the copies have changed the disk", seed)
		}
		if crashed := disk.Crash(rand.New(rand.NewPCG(seed, 2))); !reflect.DeepEqual(copied.Contents(), crashed.Contents()) {
			t.Fatalf("seed %d: the copy differs from the crashed disk", seed)
		}
	}
}
