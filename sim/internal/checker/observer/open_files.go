package observer

import "github.com/pawlbroker/pawl/sim/internal/cluster"

// openFilesChecker checks that a process stays within its descriptor cache.
type openFilesChecker struct{ base }

func (c openFilesChecker) Exiting(m *cluster.Machine) {
	for _, disk := range m.Disks {
		if peak := disk.PeakOpenFiles(); peak > c.MaxDescriptors() {
			c.Check.Violate("open files are bounded", "%s had %d files open, the limit is %d", m.Name, peak, c.MaxDescriptors())
		}
	}
}
