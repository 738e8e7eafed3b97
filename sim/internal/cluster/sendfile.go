package cluster

import (
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file models what sendfile leaves behind. The simulated network copies a response at once, but a real socket
// refers to the file's cached pages until the other side has read them.

// queueOnSocket makes the disks treat the larger regions of a response as held by a socket, for a time that ranges
// from nothing to that of a stalled consumer. The others are copied, as in production.
func (m *Machine) queueOnSocket(holes []wire.Hole) {
	const minSendfileBytes, maxCallsExponent = 200, 14
	if m.cluster.Config.Cleanup.ReuseMillis == 0 {
		return
	}
	for _, h := range holes {
		r := h.Region
		if r.Len < minSendfileBytes {
			continue
		}
		_ = vfs.WithOSFile(r.File, nil) // marks the file as sent; it has no descriptor, so nothing is called
		for dir := range m.Disks {
			disk := m.DiskAt(dir)
			calls := int64(1) << (uint64(disk.Sum()) % maxCallsExponent)
			disk.QueueOnSocket(r.File.Name(), r.Pos, r.Len, calls)
		}
	}
}

// checkQueuedBytes verifies that a disk has changed no bytes that a socket holds.
func (m *Machine) checkQueuedBytes(disk *simdisk.Disk) {
	if name := disk.OverwrittenOnSocket(); name != "" {
		m.cluster.Check.Violate("bytes queued on a socket never change", "%s has overwritten %s", m.Name, name)
	}
}
