//go:build darwin || freebsd

package vfs

import "golang.org/x/sys/unix"

// blockBytes returns the size in bytes of the blocks that statfs counts.
func blockBytes(st *unix.Statfs_t) int64 { return int64(st.Bsize) }

func (*preallocations) reclaimableBytes(*unix.Statfs_t) int64 { return 0 }
