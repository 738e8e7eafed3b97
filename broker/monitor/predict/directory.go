package predict

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// directory is the predictor's state for one data directory: space forecasts when it will be full, and disk detects
// that it has become slower.
type directory struct {
	key   dirKey // unused for the node's first directory
	path  string // empty if it is the node's only one
	space dirSpace
	disk  diskDetector
}

// dirKey abbreviates a directory id, which is random. It is below maxValue, the largest number that the saved
// state can hold.
type dirKey int64

// dirsOf returns the data directories of a sample. If the node has only one, it is built from Sample.Disk.
func dirsOf(s *telemetry.Sample) []telemetry.Dir {
	if len(s.Dirs) > 1 {
		return s.Dirs
	}
	d := &s.Disk
	return []telemetry.Dir{{
		TotalBytes: d.TotalBytes, FreeBytes: d.FreeBytes, ReserveBytes: d.ReserveBytes, Full: d.Full, Commits: d.Commits, AppendBytes: d.AppendBytes,
	}}
}

// matchDirs gives p.dirs the order of dirs, which may have changed in a restart. The first directory keeps
// its place, and the others are matched by key. It drops the state of those that are offline or gone, and
// so ends their warnings.
func (p *Predictor) matchDirs(dirs []telemetry.Dir) {
	previous := p.dirs[1:]
	p.dirs = append(make([]directory, 0, len(dirs)), p.dirs[0])
	p.dirs[0].path = dirs[0].Path
	// Each further directory takes over its previous state, or starts afresh if it is new or offline.
	for i := range dirs[1:] {
		dir := &dirs[i+1]
		d := directory{key: dirKey(binary.BigEndian.Uint64(dir.ID[8:]) % maxValue)}
		j := slices.IndexFunc(previous, func(old directory) bool { return old.key == d.key })
		if j >= 0 && dir.Failure == "" {
			d = previous[j]
		}
		d.path = dir.Path
		p.dirs = append(p.dirs, d)
	}
}

// diskName names the directory's disk in a forecast.
func (d *directory) diskName(node metadata.NodeID) string {
	if d.path == "" {
		return fmt.Sprintf("the disk of node %d", node)
	}
	return fmt.Sprintf("the disk of %s on node %d", d.path, node)
}

func (p *Predictor) anyDir(predicate func(*directory) bool) bool {
	for i := range p.dirs {
		if predicate(&p.dirs[i]) {
			return true
		}
	}
	return false
}
