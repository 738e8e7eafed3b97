package cluster

// This file manages a machine's data directories, each of which is a simulated disk. The first disk holds
// the metadata log, and a process cannot run without it. Any other may be unusable or missing when a
// process starts (see Presence), or fail while it runs. The simulator then acts as an operator, and
// restarts the node with all its disks (scheduleDiskRepair).
//
// A *simdisk.Disk serves only one process. Its methods Kill, Crash and Wipe return the disk for the next
// one, which must replace the old value (see diskField).

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// drive holds one disk of a machine, and the simulator's state for it.
type drive struct {
	disk *simdisk.Disk // nil in the first drive, whose disk is Machine.Disk
	id   metadata.DirID

	storeClosing bool // a Close began since the last recovery, so a clean-shutdown marker may exist
	closed       bool // the latest process has closed the store
	wasClosed    bool // the value of closed for the previous process

	nextPresence Presence      // the state in which the next process will find the disk
	presence     Presence      // the state in which the latest process found it
	failed       bool          // the running process has had a fatal error from it
	syncFailedAt clock.Instant // the first failed sync that the node has not reacted to, or 0
	errorsAtBoot int64         // the result of diskErrors when the latest process started
}

// Presence is the state in which a starting process finds a disk. The first disk is always Usable.
type Presence uint8

const (
	Usable       Presence = iota
	Unusable              // its id can be read, but nothing else
	Unidentified          // nothing can be read
	Unconfigured          // it is left out of log.dirs, and so are the disks after it
)

func (m *Machine) initDrives() {
	m.drives = make([]drive, 1+m.cluster.Config.Disks.More)
	for dir := range m.drives {
		if dir > 0 {
			m.drives[dir].disk = simdisk.New()
		}
		m.drives[dir].id = m.newDirID(job.Dir(dir))
	}
	if m.cluster.Config.Disks.Journal > 0 {
		m.JournalVolume = simdisk.New()
	}
	// With Disks.Late the first process has only the first disk. The others are added at the next start.
	if len(m.drives) > 1 && m.cluster.Config.Disks.Late == 1 && !m.cluster.MetadataOnly() {
		m.drives[1].nextPresence = Unconfigured
	}
}

// MetadataOnly reports whether the first disk of each machine gets no replicas.
func (c *Cluster) MetadataOnly() bool {
	return c.Config.Disks.More > 0 && c.Config.Disks.MetadataOnly == 1
}

// newDirID returns a unique directory id. It includes m.Generation, which increases whenever a process starts or
// ends, so that a replacement disk gets a new id.
func (m *Machine) newDirID(dir job.Dir) (id metadata.DirID) {
	id[0], id[1] = byte(m.NodeID()), byte(dir)
	binary.BigEndian.PutUint64(id[8:], m.Generation)
	return id
}

// DirPath returns the path of a data directory on any machine with several.
func DirPath(dir job.Dir) string { return fmt.Sprintf("/disk%d", dir) }

// DiskCount returns the number of the machine's disks.
func (m *Machine) DiskCount() int { return len(m.drives) }

// DiskAt returns one of the machine's disks. Like Disk, it is valid until the process ends.
func (m *Machine) DiskAt(dir job.Dir) *simdisk.Disk { return *m.diskField(dir) }

// diskField returns the field that holds a disk, so that the caller can replace the disk.
func (m *Machine) diskField(dir job.Dir) **simdisk.Disk {
	if dir == 0 {
		return &m.Disk
	}
	return &m.drives[dir].disk
}

// Disks iterates over the machine's disks.
func (m *Machine) Disks(yield func(job.Dir, *simdisk.Disk) bool) {
	for dir := range job.Dir(len(m.drives)) {
		if !yield(dir, m.DiskAt(dir)) {
			return
		}
	}
}

// sumDisks adds up a figure of all the machine's disks.
func (m *Machine) sumDisks(figure func(*simdisk.Disk) int64) (sum int64) {
	for disk := range m.Volumes {
		sum += figure(disk)
	}
	return sum
}

// powerLost reports whether a call to any disk has met a power cut.
func (m *Machine) powerLost() bool {
	for disk := range m.Volumes {
		if disk.Crashed() {
			return true
		}
	}
	return false
}

// killDisks ends a process's use of the disks, which keep their page caches.
func (m *Machine) killDisks() {
	for dir, disk := range m.Disks {
		*m.diskField(dir) = disk.Kill()
	}
	if m.JournalVolume != nil {
		m.JournalVolume = m.JournalVolume.Kill()
	}
}

// crashDisks applies a power cut to the disks, which discards a random part of what is not synced. The
// random stream depends on CrashVariant, so that a fault can select one of many outcomes.
func (m *Machine) crashDisks() {
	m.cluster.Check.Unsynced(m.Index) // tells the checker that unsynced writes may be lost
	rng := m.cluster.Kernel.Stream("crash", uint64(m.Index), m.Generation+(m.CrashVariant<<32))
	for dir, disk := range m.Disks {
		*m.diskField(dir) = disk.Crash(rng)
	}
	if m.JournalVolume != nil {
		m.JournalVolume = m.JournalVolume.Crash(rng)
	}
}

// wipe replaces a disk with an empty one.
func (m *Machine) wipe(dir job.Dir) {
	*m.diskField(dir) = m.DiskAt(dir).Wipe()
	m.cluster.Exempt.Grant(exempt.ReplacedDisk, exempt.Node(m.NodeID()))
	d := &m.drives[dir]
	*d = drive{disk: d.disk, id: m.newDirID(dir)}
	if dir == 0 {
		m.monitorState = nil
	}
}

// ReplaceOneDisk ends the process, if any. Another starts after a while, with one disk empty.
func (m *Machine) ReplaceOneDisk(dir job.Dir) {
	c := m.cluster
	c.Kernel.Trace.Event(m.Name, "disk replaced", uint64(dir), 1, 0)
	m.endProcess("disk replaced")
	c.Net.Exit(m.Host())
	m.killDisks()
	m.wipe(dir)
	m.wiped = true
	m.stoppedCleanly = false
	c.Check.DirWiped(m.Index, dir)
	m.scheduleBoot()
}

// SetPresence sets how the next process finds a disk other than the first. The one after it finds
// the disk usable again.
func (m *Machine) SetPresence(dir job.Dir, p Presence) {
	m.drives[dir].nextPresence = p
	m.cluster.Exempt.Grant(exempt.FailedDisk, exempt.Node(m.NodeID()))
}

// configureDirs adds the disks to the configuration of a process that starts, resets their per-process
// state, and returns how many the process has. A machine with one disk, or with an old release, gets a
// single directory without an id. If a disk is missing, configureDirs schedules the restart that brings it
// back.
func (m *Machine) configureDirs(cfg *broker.Config) int {
	configured := len(m.drives) > 1
	if configured {
		cfg.DataDir, cfg.DataDirID = DirPath(0), m.drives[0].id
		cfg.MetadataOnly = m.cluster.MetadataOnly()
	}
	for dir := range m.Disks {
		d := &m.drives[dir]
		// Once one disk is left out of log.dirs, so are all later ones. The first is always used.
		configured = configured && d.nextPresence != Unconfigured
		if !configured && dir > 0 {
			d.nextPresence = Unconfigured
		}
		d.resetForProcess(m.sumStoreDisks(dir, diskErrors))
		if dir == 0 || !configured {
			continue
		}
		extraDir := broker.Dir{Path: DirPath(dir), ID: d.id}
		if d.failed {
			extraDir.Failure = "input/output error"
		}
		if d.presence == Unidentified {
			extraDir.ID = metadata.DirID{}
		}
		cfg.MoreDirs = append(cfg.MoreDirs, extraDir)
	}
	if m.LacksDisk() {
		m.scheduleDiskRepair()
	}
	return 1 + len(cfg.MoreDirs)
}

// resetForProcess prepares the drive for a new process, to which nextPresence applies. The process after that will
// find the disk usable, unless SetPresence is called again.
func (d *drive) resetForProcess(errorsSoFar int64) {
	d.presence = d.nextPresence
	d.nextPresence = Usable
	d.wasClosed = d.closed
	d.closed = false
	d.failed = d.presence == Unusable || d.presence == Unidentified
	d.syncFailedAt = 0
	d.errorsAtBoot = errorsSoFar
}

// LacksDisk reports whether the running process is missing a disk: one has failed, or was left out of
// log.dirs after the machine's first start.
func (m *Machine) LacksDisk() bool {
	return m.volumeHidden || slices.ContainsFunc(m.drives, func(d drive) bool {
		return d.failed || d.presence == Unconfigured && m.Generation > 1
	})
}

// scheduleDiskRepair has an operator restart the node soon, which brings its directories back, unless a scenario has
// set HoldDiskRepair. MarkDisturbed makes the checkers excuse slow or unreachable nodes in the meantime.
func (m *Machine) scheduleDiskRepair() {
	if m.HoldDiskRepair {
		m.cluster.MarkDisturbed(SettleTime)
		return
	}
	delay := kernel.Skewed(m.stream("disk repair"), 100*time.Millisecond, 4*time.Second)
	m.cluster.MarkDisturbed(delay)
	m.setTimer(delay, timerDiskRepair, 0)
}

// restartForDisks restarts the node, cleanly or by a kill, so that it opens its offline directories
// again.
func (m *Machine) restartForDisks() {
	m.cluster.Count("restart to bring a directory back")
	m.JustifyRepair("restart the node, which lacks a directory", exempt.Node(m.NodeID()), exempt.FailedDisk)
	cleanly := m.stream("repair by").IntN(2) == 0
	if cleanly && m.Serving() {
		m.Shutdown()
	} else {
		m.Kill()
	}
}

// dirOf returns the disk that has a directory id, if any. In the metadata, the zero id stands for a node's
// first disk.
func (m *Machine) dirOf(id metadata.DirID) (job.Dir, bool) {
	if id == (metadata.DirID{}) {
		return 0, true
	}
	i := slices.IndexFunc(m.drives, func(d drive) bool { return d.id == id })
	return job.Dir(i), i >= 0
}

// AssignedDir returns the disk that an image assigns to one of the node's replicas, unless that
// disk is gone.
func (m *Machine) AssignedDir(image metadata.Image, id storage.LogID) (job.Dir, bool) {
	return m.dirOf(image.AssignedDir(m.NodeID(), id.Topic, id.Partition))
}

// DiskOf returns the disk that holds a log of the running node.
func (m *Machine) DiskOf(id storage.LogID) *simdisk.Disk {
	status, _ := m.Node.Table().Summary(id) // the replica's status
	return m.DiskAt(status.Dir)
}

// StoreClosed reports whether the latest process has closed the store on a disk.
func (m *Machine) StoreClosed(dir job.Dir) bool { return m.drives[dir].closed }
