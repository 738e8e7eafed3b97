package standalone

import (
	"os"
	"path/filepath"
	"time"

	"github.com/pawlbroker/pawl/storage/record"
)

// copiedAt returns the broker.Config.CopiedAt of a data directory. Only a copy that preserves times, as by cp -a, rsync -a
// or tar, makes a file that was last modified before it was created.
func copiedAt(dir string) (at record.Timestamp) {
	entries, _ := os.ReadDir(dir) // opening the directory reports the error
	for _, e := range entries {
		born := birthTime(filepath.Join(dir, e.Name()))
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && born.After(info.ModTime()) {
			at = max(at, record.Timestamp(born.UnixMilli()))
		}
	}
	return min(at, record.Timestamp(time.Now().UnixMilli()))
}
