//go:build darwin || freebsd

package vfs

import "golang.org/x/sys/unix"

// blockBytes is the unit of the block counts.
func blockBytes(st *unix.Statfs_t) int64 { return int64(st.Bsize) }
