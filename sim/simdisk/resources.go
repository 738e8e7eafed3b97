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
