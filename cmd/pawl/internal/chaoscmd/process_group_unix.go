//go:build unix

package chaoscmd

import "syscall"

func newProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func signalGroup(group int, signal syscall.Signal) error { return syscall.Kill(-group, signal) }
