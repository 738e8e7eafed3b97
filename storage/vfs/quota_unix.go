//go:build unix && !linux

package vfs

import "syscall"

// errQuota is the error for an exceeded disk quota, which counts as ErrNoSpace.
const errQuota = syscall.EDQUOT
