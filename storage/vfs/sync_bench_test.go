package vfs_test

import (
	"fmt"
	"testing"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// BenchmarkCheckpoint appends to 2,000 files and syncs them, with and without evictions.
func BenchmarkCheckpoint(b *testing.B) {
	for _, maxOpen := range []int{4000, 100} {
		b.Run(fmt.Sprint("descriptors=", maxOpen), func(b *testing.B) {
			c := vfs.NewCache(vfs.OS(b.TempDir()), maxOpen)
			defer c.Close()
			files, data := make([]vfs.File, 2000), make([]byte, 4096)
			for i := range files {
				files[i] = newFile(b, c, fmt.Sprint(i), "")
			}
			for size := int64(0); b.Loop(); size += int64(len(data)) {
				for _, f := range files {
					_, err := f.WriteAt(data, size)
					wantErr(b, err, nil)
				}
				wantErr(b, c.SyncFiles(files), nil)
			}
		})
	}
}
