package observer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// dataDirChecker checks the files that a clean shutdown leaves in the first data directory, and in each
// other one that the process has closed.
type dataDirChecker struct{ base }

func (c dataDirChecker) StoppedCleanly(m *cluster.Machine) {
	for dir := range m.Disks {
		if m.StoreClosed(dir) || dir == 0 {
			c.check(m, dir)
		}
	}
}

// check verifies one data directory. journalChecker bounds a journal that is held for an unreadable log.
func (c dataDirChecker) check(m *cluster.Machine, dir job.Dir) {
	journals, _ := c.journalSize(m, dir)
	obsolete := obsoleteFileIn(c.Cluster, m, dir, nil)
	if journals > maxJournals+c.Config.Cleanup.ExtraJournals && !c.Check.CheckpointsSuspended(m.Index) {
		obsolete = fmt.Sprintf("%s has %d journals", m.Name, journals)
	}
	if obsolete != "" {
		c.Check.Violate("clean shutdown leaves no orphaned files", "%s", obsolete)
	}
	files := m.NewFileSystem(dir)
	defer files.Close()
	problems, err := storage.Check(files)
	if (err != nil || len(problems) > 0) && !c.Exempt.Excuses(exempt.Node(m.NodeID()), exempt.CorruptFile, exempt.AlteredFiles) {
		c.Check.Violate("data directories pass pawl check", "%s: %v %v", m.Name, problems, err)
	}
}

// ObsoleteFile describes a file that takes space although no log needs it, or returns "".
func ObsoleteFile(c *cluster.Cluster, m *cluster.Machine) string {
	return ObsoleteFileAmong(c, m, nil)
}

// A FileSet holds the names of files on the machines' disks.
type FileSet map[diskFile]bool

type diskFile struct {
	machine int
	dir     job.Dir
	name    string
}

// ListFiles returns the files that all machines have now.
func ListFiles(c *cluster.Cluster) FileSet {
	files := FileSet{}
	for _, m := range c.Machines {
		for dir := range m.Disks {
			for _, f := range m.DiskAt(dir).Files() {
				files[diskFile{m.Index, dir, f.Name}] = true
			}
		}
	}
	return files
}

// ObsoleteFileAmong is ObsoleteFile for a node that may be compacting. A running compaction writes files
// that are not segments of their log yet. Such a file is therefore reported only if it is also in old, an
// earlier result of ListFiles. If old is nil, all are reported.
func ObsoleteFileAmong(c *cluster.Cluster, m *cluster.Machine, old FileSet) string {
	for dir := range m.Disks {
		if obsolete := obsoleteFileIn(c, m, dir, old); obsolete != "" {
			return obsolete
		}
	}
	return ""
}

// obsoleteFileIn is ObsoleteFileAmong for one data directory. A file is obsolete in these cases:
//   - It is deleted but still open.
//   - It belongs to a partition that is not assigned to the directory.
//   - It is not a live segment of its log, or holds only offsets below the log start.
//   - It is a ".spare", the file of an expired segment that the node keeps for reuse.
//   - It is a ".reused" marker, which says that a segment in a former spare may still end with deleted batches. Markers
//     are reported only if old is nil.
func obsoleteFileIn(c *cluster.Cluster, m *cluster.Machine, dir job.Dir, old FileSet) string {
	if n := m.DiskAt(dir).UnlinkedBytes(); n > 0 {
		return fmt.Sprintf("%s keeps %d bytes of deleted files open", m.Name, n)
	}

	expected := expectedLogsIn(c, m, dir)

	previousLog, previousFile := "", ""
	for _, f := range m.DiskAt(dir).Files() { // sorted by name, and so by offset
		name, ok := strings.CutPrefix(f.Name, "logs/")
		if !ok {
			continue
		}
		log, rest, _ := strings.Cut(name, ".") // the log id, and then the base offset
		if expected.mayKeepCopy[log] {
			continue
		}
		id, assigned := expected.assigned[log]
		if !assigned && len(c.Machines) > 1 && c.DataLost() { // the node may not know of the deletion
			continue
		}
		if !assigned {
			return fmt.Sprintf("%s has %s, of a partition that is not assigned to its disk %d", m.Name, f.Name, dir)
		}
		var baseOffset record.Offset
		start, end, intact := c.Check.LogRange(m.Index, id)
		if intact && (strings.HasSuffix(name, ".spare") || old == nil && strings.HasSuffix(name, ".reused")) {
			return fmt.Sprintf("%s keeps deleted data for reuse, as %s shows", m.Name, f.Name)
		}
		if _, err := fmt.Sscanf(rest, "%d", &baseOffset); err != nil || !strings.HasSuffix(name, ".log") {
			continue
		}
		live, compacted := expected.segments[log]
		switch {
		case !intact: // a corrupt log keeps its files
		case compacted && f.Size > 0 && !slices.Contains(live, f.Name):
			if old != nil && !old[diskFile{m.Index, dir, f.Name}] {
				continue
			}
			return fmt.Sprintf("%s has %s of %d bytes, which is no segment of its log", m.Name, f.Name, f.Size)
		// The journal refers to large appends by position, so their segments stay until a checkpoint supersedes it.
		case c.Check.CheckpointsSuspended(m.Index):
		case start == end:
			return fmt.Sprintf("%s has %s, but the log is empty", m.Name, f.Name)
		// This segment begins at or below the log start, so the previous one holds only deleted records.
		case log == previousLog && baseOffset <= start:
			return fmt.Sprintf("%s has %s, but the log is [%d, %d)", m.Name, previousFile, start, end)
		}
		previousLog, previousFile = log, f.Name
	}
	return ""
}

// expectedLogs describes the logs that may have files in a data directory. Its maps are keyed by log id, as file names
// spell it.
type expectedLogs struct {
	assigned    map[string]storage.LogID // the logs that are assigned to this directory
	mayKeepCopy map[string]bool          // whether the node may keep a copy of a log that is assigned elsewhere
	segments    map[string][]string      // the live segment files of the logs that may be compacted
}

func expectedLogsIn(c *cluster.Cluster, m *cluster.Machine, dir job.Dir) expectedLogs {
	logs := expectedLogs{assigned: map[string]storage.LogID{}, mayKeepCopy: map[string]bool{}, segments: map[string][]string{}}
	for p := range c.Check.Newest().PartitionsOf(m.NodeID()) {
		id := storage.LogID{Topic: p.Topic, Partition: p.Index}
		if assigned, ok := m.AssignedDir(c.Check.Newest(), id); ok && assigned != dir {
			logs.mayKeepCopy[id.String()] = c.Check.MayKeepCopy(m.Index, dir, id)
			continue
		}
		logs.assigned[id.String()] = id
		if t, _ := c.Check.Newest().TopicByID(p.Topic); c.CleanupTopics[t.Name] && m.Serving() {
			logs.segments[id.String()] = m.View(id).Files()
		}
	}
	if m.Serving() {
		for _, stray := range m.Node.Sample(telemetry.Summary).StrayLogs {
			id := storage.LogID{Topic: stray.Topic, Partition: stray.Index}
			logs.mayKeepCopy[id.String()] = logs.mayKeepCopy[id.String()] || awaitsConfirmation(c.Check.Newest(), id)
		}
		return logs
	}
	// A node that has stopped reports no strays.
	for t := range c.Check.Newest().AllTopics() {
		for p := range c.Check.Newest().Partitions(t.ID) {
			if id := (storage.LogID{Topic: p.Topic, Partition: p.Index}); !slices.Contains(p.Replicas, m.NodeID()) {
				logs.mayKeepCopy[id.String()] = awaitsConfirmation(c.Check.Newest(), id)
			}
		}
	}
	return logs
}

// awaitsConfirmation reports whether a partition has had an unverified election that no operator has confirmed. A former
// replica then keeps its log as a stray, since the leader may lack its records.
func awaitsConfirmation(image metadata.Image, id storage.LogID) bool {
	p, ok := image.Partition(id.Topic, id.Partition)
	return ok && p.UnverifiedEpoch > p.UncleanEpoch
}
