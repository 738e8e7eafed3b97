//go:build !linux

package process

import "syscall"

// attributes is empty because only Linux can tie a child to its parent.
func attributes() *syscall.SysProcAttr { return nil }
