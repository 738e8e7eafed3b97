package dev

import "syscall"

// attributes is never called, because pawl dev does not run on Windows.
func attributes() *syscall.SysProcAttr { return nil }
