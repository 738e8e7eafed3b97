package storage

import (
	"strings"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// UnmatchedSegments returns the segments that a directory lacks, and the segment files of logs that it does not have,
// which Open would remove. It changes nothing. It returns none unless the last shutdown was clean, since a crash leaves both
// kinds, and none after an error, which Open reports.
func UnmatchedSegments(fsys vfs.FS) (missing, foreign []string) {
	if _, err := checkpoint.Read(fsys, cleanMarkerName); err != nil {
		return nil, nil
	}
	names, listErr := fsys.List(logsDir)
	r, err := replayReadOnly(fsys)
	if r == nil || err != nil || listErr != nil {
		return nil, nil
	}
	present := map[string]bool{}
	for _, name := range names {
		present[logsDir+"/"+name] = true
		if id, _, _, _, ok := parseSegmentName(name); ok && r.logs[id] == nil && strings.HasSuffix(name, ".log") {
			foreign = append(foreign, logsDir+"/"+name)
		}
	}
	for _, id := range r.set.sortedLogIDs() {
		state := r.logs[id].state
		for i := range state.numSegments() {
			if p := state.segmentAt(i); p.size > 0 && !present[p.seg.name()] {
				missing = append(missing, p.seg.name())
			}
		}
	}
	return missing, foreign
}
