package vfs

import "golang.org/x/sys/unix"

// blockBytes is the unit of the block counts. On Linux, Bsize is only the
// preferred transfer size, which is far larger on virtiofs.
func blockBytes(st *unix.Statfs_t) int64 { return int64(st.Frsize) }
