//go:build !linux && !windows

package dev

import "syscall"

// attributes puts a node in its own process group, so that Ctrl-C reaches only pawl dev, which then stops
// the nodes.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
