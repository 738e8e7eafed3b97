package standalone

import (
	"os"
	"path/filepath"
	"time"
)

// copiedAtMillis returns the broker.Config.CopiedAtMillis of a data directory. Only a copy that preserves times, as by cp -a, rsync -a
// or tar, makes a file that was last modified before it was created.
func copiedAtMillis(dir string) (at int64) {
	entries, _ := os.ReadDir(dir) // opening the directory reports the error
	for _, e := range entries {
		born := birthTime(filepath.Join(dir, e.Name()))
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && born.After(info.ModTime()) {
			at = max(at, born.UnixMilli())
		}
	}
	return min(at, time.Now().UnixMilli())
}
