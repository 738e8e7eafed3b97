package cluster

import (
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file checks that a node never overwrites bytes that sendfile has queued on a socket, which the reuse of segment
// files (pawl.segment.reuse.ms) could do. The simulated network copies a response at once, but a real socket refers to
// the file's cached pages until the other side has read them.

// minSendfileBytes is the size from which a region counts as sent by sendfile. Smaller ones are copied, as in production.
const minSendfileBytes = 200

// sendFrame returns the bytes of a response. It reads the frame's holes, which stand for regions of files, from the disks.
func (m *Machine) sendFrame(frame *wire.Frame) ([]byte, error) {
	for i := range frame.Holes {
		if r := &frame.Holes[i].Region; r.Len >= minSendfileBytes {
			r.HasBase = false // the host does not see these bytes, so it cannot check them
		}
	}
	if len(frame.Holes) == 0 || m.cluster.Config.Cleanup.ReuseMillis == 0 {
		return transport.Flatten(frame)
	}
	readsBefore := m.diskReads()
	data, err := transport.Flatten(frame)
	if err == nil {
		m.queueOnSocket(frame.Holes, readsBefore)
	}
	return data, err
}

// queueOnSocket makes the disks treat the larger regions of a response as held by a socket, for a time that ranges
// from nothing to that of a stalled consumer.
func (m *Machine) queueOnSocket(holes []wire.Hole, readsBefore map[job.Dir]int64) {
	const maxCallsExponent = 14
	for _, h := range holes {
		r := h.Region
		if r.Len < minSendfileBytes {
			continue
		}
		_ = vfs.WithOSFile(r.File, nil) // marks the file as sent; it has no descriptor, so nothing is called
		for dir := range m.Disks {
			disk := m.DiskAt(dir)
			// A replica that moves has files of the same names on two disks. Only one that was just read counts.
			if disk.Stats().Reads == readsBefore[dir] {
				continue
			}
			// The time is a number of file-system calls. The disk's hash serves as a random number.
			calls := int64(1) << (uint64(disk.Sum()) % maxCallsExponent)
			disk.QueueOnSocket(r.File.Name(), r.Pos, r.Len, calls)
		}
	}
}

// diskReads returns the number of reads of each disk so far.
func (m *Machine) diskReads() map[job.Dir]int64 {
	reads := map[job.Dir]int64{}
	for dir := range m.Disks {
		reads[dir] = m.DiskAt(dir).Stats().Reads
	}
	return reads
}

// checkQueuedBytes verifies that a disk has changed no bytes that a socket holds.
func (m *Machine) checkQueuedBytes(disk *simdisk.Disk) {
	if name := disk.OverwrittenOnSocket(); name != "" {
		m.cluster.Check.Violate("bytes queued on a socket never change", "%s has overwritten %s", m.Name, name)
	}
}
