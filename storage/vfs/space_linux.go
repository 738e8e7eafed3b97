package vfs

import "golang.org/x/sys/unix"

// blockBytes is the unit of the block counts. On Linux, Bsize is only the
// preferred transfer size, which is far larger on virtiofs.
func blockBytes(st *unix.Statfs_t) int64 { return int64(st.Frsize) }

// reclaimableBytes measures the preallocated blocks on the file system st.
func (p *preallocations) reclaimableBytes(st *unix.Statfs_t) (total int64) {
	p.enabled.Store(st.Type == unix.XFS_SUPER_MAGIC)
	for f := range p.files.Range {
		var stat unix.Stat_t
		if control(f.(*osFile).f, func(fd int) error { return unix.Fstat(fd, &stat) }) == nil {
			beyondEnd := max(stat.Blocks*512-stat.Size, 0)
			total += beyondEnd - beyondEnd%blockBytes(st)
		}
	}
	return total
}
