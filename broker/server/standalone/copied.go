package standalone

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// createdFileName is a file that holds its own creation time, which no longer matches in a copy.
const createdFileName = "created"

// markOriginal writes that file if it is missing. Errors are ignored, since the node works without it.
func markOriginal(dir string) {
	if f, err := os.OpenFile(filepath.Join(dir, createdFileName), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		fmt.Fprint(f, birthTime(f.Name()).UnixMilli())
		f.Close()
	}
}

// recreatedAtMillis returns the broker.Config.RecreatedAtMillis of a data directory.
func recreatedAtMillis(dir string) int64 {
	marker := filepath.Join(dir, createdFileName)
	text, _ := os.ReadFile(marker)
	created := birthTime(marker).UnixMilli()
	if stored, err := strconv.ParseInt(string(text), 10, 64); err != nil || stored == created {
		return 0
	}
	return min(max(created, 0), time.Now().UnixMilli())
}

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
