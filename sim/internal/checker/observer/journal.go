package observer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/job"
)

// maxJournals counts the active journal file, and those that a node keeps for reuse by default.
const maxJournals = 3

// journalChecker checks that a process leaves no more journal than it may hold for unreadable logs.
type journalChecker struct {
	base
	maxBytes map[machineDisk]int64
}

type machineDisk struct {
	machine int
	dir     job.Dir
}

func (c journalChecker) Starting(m *cluster.Machine, _ *broker.Config) {
	spare := (maxJournals + c.Config.Cleanup.ExtraJournals) * c.Config.JournalFileBytes
	for dir := range m.Disks {
		_, inherited := c.journalSize(m, dir)
		c.maxBytes[machineDisk{m.Index, dir}] = inherited + m.MaxHeldJournalBytes() + spare
	}
}

func (c journalChecker) Exiting(m *cluster.Machine) {
	for dir, disk := range m.Disks {
		// The journal must stay if its batches cannot be saved elsewhere.
		writeFaults := []simdisk.Fault{simdisk.WriteError, simdisk.NoSpace, simdisk.NameError, simdisk.ReadOnly, simdisk.NoFiles}
		hasOccurred := func(f simdisk.Fault) bool {
			return disk.Hits(f) > 0 || m.JournalVolume != nil && m.JournalVolume.Hits(f) > 0
		}
		if m.Node == nil || !m.StoreClosed(dir) || slices.ContainsFunc(writeFaults, hasOccurred) {
			continue
		}
		if files, bytes := c.journalSize(m, dir); bytes > c.maxBytes[machineDisk{m.Index, dir}] {
			c.Check.Violate("a held journal is bounded", "%s leaves %d bytes in %d files", m.Name, bytes, files)
		}
	}
}

// journalSize leaves out the bytes by which a large write has extended a file, as the store's estimate does.
func (c base) journalSize(m *cluster.Machine, dir job.Dir) (files, bytes int64) {
	_, journal := m.JournalFiles(dir)
	for _, f := range journal {
		files, bytes = files+1, bytes+min(f.Size, c.Config.JournalFileBytes)
	}
	return files, bytes
}
