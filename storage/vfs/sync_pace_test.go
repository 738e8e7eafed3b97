package vfs

import (
	"slices"
	"testing"
)

func TestLargeSyncYieldsUntilItFallsBehind(t *testing.T) {
	s := &syncer{limits: SyncLimits{Parallel: 16, BacklogBytes: 100, StepBytes: 10, PacedFiles: 20}}
	chunksOf := func(files int, writtenPerChunk int64) (sizes []int) {
		all := make([]File, files)
		_ = s.newPace(all).inChunks(all, func(chunk []File) error {
			sizes = append(sizes, len(chunk))
			s.bytesWritten.Add(writtenPerChunk)
			return nil
		})
		return sizes
	}
	for name, c := range map[string]struct{ got, want []int }{
		"alone":          {chunksOf(40, 0), []int{16, 16, 8}},
		"beside appends": {chunksOf(40, 20), []int{16, 2, 2, 16, 4}},
		"small":          {chunksOf(20, 20), []int{16, 4}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: chunks of %v files, want %v", name, c.got, c.want)
		}
	}
}
