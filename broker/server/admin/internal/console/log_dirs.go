package console

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// logDirSummary is a data directory in the node list. A nil number is unknown.
type logDirSummary struct {
	Path           string `json:"path"`
	State          string `json:"state"`
	Failure        string `json:"failure,omitempty"`
	Replicas       *int   `json:"replicas"`
	FutureReplicas int    `json:"futureReplicas"`
	LogBytes       *int64 `json:"logBytes"`
	TotalBytes     *int64 `json:"totalBytes"`
	UsableBytes    *int64 `json:"usableBytes"`
}

// monitoredDirs returns what the monitor knows of a node's directories.
func monitoredDirs(s *health.Status, node metadata.NodeID) []health.LogDir {
	if i := slices.IndexFunc(s.Nodes, func(n health.Node) bool { return n.ID == int32(node) }); i >= 0 {
		return s.Nodes[i].LogDirs
	}
	return nil
}

// summarizeDir converts a directory of a DescribeLogDirs response. It adds what only the health monitor
// knows: whether writes have stalled and, for an offline directory, the cause and the replica count.
func summarizeDir(dir *kmsg.DescribeLogDirsResponseDir, monitored []health.LogDir) logDirSummary {
	var known health.LogDir
	if i := slices.IndexFunc(monitored, func(d health.LogDir) bool { return d.Path == dir.Dir }); i >= 0 {
		known = monitored[i]
	}
	s := logDirSummary{Path: dir.Dir, State: "online"}
	switch {
	case dir.ErrorCode != 0:
		// The response has no details of a failed directory. The monitor has them once it has seen the
		// failure.
		s.State = "offline"
		if known.Offline {
			s.Failure = known.Failure
			s.Replicas = &known.Replicas
		}
		return s
	case known.Stalled:
		s.State = "stalled"
	case dir.UsableBytes == 0: // -1 if unknown
		s.State = "full"
	}
	if dir.TotalBytes > 0 {
		s.TotalBytes = &dir.TotalBytes
		s.UsableBytes = &dir.UsableBytes
	}
	s.Replicas, s.LogBytes = new(int), new(int64)
	for _, t := range dir.Topics {
		for _, p := range t.Partitions {
			if p.IsFuture {
				s.FutureReplicas++
			} else {
				*s.Replicas++
				*s.LogBytes += p.Size
			}
		}
	}
	return s
}

// setStorage lists a node's directories, and sums those that are online.
func (n *nodeSummary) setStorage(dirs []kmsg.DescribeLogDirsResponseDir, monitored []health.LogDir) {
	for i := range dirs {
		d := summarizeDir(&dirs[i], monitored)
		n.LogDirs = append(n.LogDirs, d)
		n.LogBytes = addIgnoringNil(n.LogBytes, d.LogBytes)
		n.DiskTotalBytes = addIgnoringNil(n.DiskTotalBytes, d.TotalBytes)
		n.DiskUsableBytes = addIgnoringNil(n.DiskUsableBytes, d.UsableBytes)
	}
}

// addIgnoringNil returns a + b. If one is nil (unknown), it returns the other.
func addIgnoringNil(a, b *int64) *int64 { return cmp.Or(addOrNil(a, b), a, b) }

// offlineReplicas returns the nodes whose replica of p is in a directory that has failed or is gone.
func offlineReplicas(m metadata.Image, p *metadata.Partition) []metadata.NodeID {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(n metadata.NodeID) bool { return !m.Offline(n, p) })
}
