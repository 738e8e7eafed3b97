package cluster

// This file manages a machine's journal volume (pawl.journal.dir), a simulated disk that all its data directories share.

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	journalVolumePath = "/journal"
	// journalMoveFiles is how many descriptors a start opens outside its cache, to move the journal or write its marker.
	journalMoveFiles = 2
)

// Volumes iterates over the machine's disks and its journal volume, if any.
func (m *Machine) Volumes(yield func(*simdisk.Disk) bool) {
	for _, disk := range m.Disks {
		if !yield(disk) {
			return
		}
	}
	if m.JournalVolume != nil {
		yield(m.JournalVolume)
	}
}

// sumStoreDisks adds up a figure of the disks that the store of a data directory may use.
func (m *Machine) sumStoreDisks(dir job.Dir, figure func(*simdisk.Disk) int64) int64 {
	if m.JournalVolume == nil {
		return figure(m.DiskAt(dir))
	}
	return figure(m.DiskAt(dir)) + figure(m.JournalVolume)
}

// journalSettings decides whether a process that starts has pawl.journal.dir, and returns that setting.
func (m *Machine) journalSettings() Settings {
	changes := m.cluster.Config.Disks.Journal == 2
	m.usesJournalVolume = m.JournalVolume != nil && !(changes && m.stream("journal setting").IntN(3) == 0)
	if !m.usesJournalVolume {
		return nil
	}
	return Settings{metadata.Config{Name: "pawl.journal.dir", Value: journalVolumePath}}
}

// mountJournalVolume decides whether a process that starts finds its journal volume. If not, it lacks a disk, and the
// operator mounts the volume at the next restart.
func (m *Machine) mountJournalVolume() {
	m.volumeHidden, m.MountsLate = m.MountsLate || m.JournalUnmounted, false
	m.cluster.Check.JournalVolumeHidden(m.Index, m.volumeHidden)
	if m.volumeHidden {
		m.HasMountedLate = true
		m.cluster.Exempt.Grant(exempt.FailedDisk, exempt.Node(m.NodeID()))
		m.cluster.Kernel.Trace.Line(m.Name, "journal volume not mounted")
	}
}

// restartWithJournalVolume ends a late mount, unless the volume is late again.
func (m *Machine) restartWithJournalVolume() {
	m.JustifyRepair("mount the journal volume and restart the node", exempt.Node(m.NodeID()), exempt.FailedDisk)
	m.MountsLate = m.MountsLate || m.stream("late again").IntN(3) == 0
	if m.Serving() && !m.Stopping && m.stream("mount by").IntN(2) == 0 {
		m.Shutdown()
		m.scheduleDiskRepair() // in case the shutdown does not finish
	} else {
		m.Kill()
	}
}

// mountPoint is a volume that looks empty. What is written to it survives the mount, as if the operator had copied it.
type mountPoint struct{ vfs.FS }

func (p mountPoint) List(dir string) ([]string, error) {
	if dir == "" {
		return nil, nil
	}
	return p.FS.List(dir)
}

// mountJournal adds the journal, which may be on volume, to the files of a data directory. names draws the name of a
// new journal.
func (m *Machine) mountJournal(dir job.Dir, data, volume vfs.FS, names *rand.Rand) vfs.FS {
	if m.volumeHidden {
		volume = mountPoint{volume}
	}
	cfg := journaldir.Config{
		Home:   DirPath(dir),
		Open:   func(string) (vfs.FS, error) { return volume, nil }, // no marker has another path
		Owner:  journaldir.Owner{Node: strconv.Itoa(int(m.NodeID())), Cluster: "sim", Directory: strconv.Itoa(int(dir))},
		Random: names.Uint64,
	}
	if m.usesJournalVolume {
		cfg.VolumePath, cfg.Volume = journalVolumePath, volume
	}
	return journaldir.New(data, cfg)
}

// JournalFiles returns the files of a data directory's journal, and the disk that has them.
func (m *Machine) JournalFiles(dir job.Dir) (*simdisk.Disk, []simdisk.FileInfo) {
	disk := m.DiskAt(dir)
	// A directory journal.moving is the journal if there is no marker. It never exists beside a directory journal.
	isJournal := func(name string) bool { return name == "journal" || name == "journal.moving" }
	if marker, ok := disk.Peek(journaldir.Name); ok && m.JournalVolume != nil {
		disk = m.JournalVolume
		isJournal = func(name string) bool { return bytes.Contains(marker, []byte(strconv.Quote(name))) }
	}
	return disk, slices.DeleteFunc(disk.Files(), func(f simdisk.FileInfo) bool { return !isJournal(path.Dir(f.Name)) })
}

// Contents returns a copy of a data directory that includes its journal, wherever that is.
func (m *Machine) Contents(dir job.Dir) simdisk.Contents {
	files := m.DiskAt(dir).Contents()
	if m.JournalVolume == nil {
		return files
	}
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.HasPrefix(name, journaldir.Name) })
	disk, journal := m.JournalFiles(dir)
	for _, f := range journal {
		data, _ := disk.Peek(f.Name)
		files[path.Join(journaldir.Name, path.Base(f.Name))] = append([]byte{}, data...)
	}
	return files
}

// ReplaceJournalFiles is ReplaceFiles for the journal volume.
func (m *Machine) ReplaceJournalFiles(files simdisk.Contents) {
	m.JournalVolume = m.JournalVolume.Restore(files)
	m.stoppedCleanly = false
	for dir := range m.drives {
		m.drives[dir].storeClosing = true // any may have a clean-shutdown marker
	}
	m.cluster.Check.FilesAltered(m.Index)
}
