//go:build !linux

package testcluster

import "syscall"

// processAttributes is empty because only Linux can tie a child to its parent.
func processAttributes() *syscall.SysProcAttr { return nil }
