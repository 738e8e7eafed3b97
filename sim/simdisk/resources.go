package simdisk

import (
	"errors"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// Space reports the capacity for vfs.SpaceOf, or errors.ErrUnsupported if there
// is no limit. It does not count as a call, so checkers may use it.
func (d *Disk) Space() (vfs.Space, error) {
	switch {
	case d.crashed:
		return vfs.Space{}, ErrCrashed
	case d.capacity < 0:
		return vfs.Space{}, errors.ErrUnsupported
	}
	return vfs.Space{Total: d.capacity, Free: max(d.capacity-d.used, 0)}, nil
}

// SetMaxOpen limits the descriptors of this and later processes; 0 is no limit.
// At the limit Create, Open, List and SyncDir fail with EMFILE.
func (d *Disk) SetMaxOpen(n int) { d.maxOpen = n }

// OpenFiles returns the number of descriptors that this process has open.
func (d *Disk) OpenFiles() int { return d.openFiles }

// PeakOpenFiles returns the highest value of OpenFiles in this process.
func (d *Disk) PeakOpenFiles() int { return d.peakOpenFiles }

// UnlinkedBytes returns the size of the files that were removed but are still
// open. It is part of Used, and takes time proportional to the number of files.
func (d *Disk) UnlinkedBytes() int64 { return d.used - d.root.totalBytes() }

// checkOpenLimit fails with EMFILE if the process has as many descriptors open as SetMaxOpen allows.
func (d *Disk) checkOpenLimit(op, name string) error {
	if d.maxOpen > 0 && d.openFiles >= d.maxOpen {
		return d.tooManyFiles(op, name)
	}
	return nil
}
