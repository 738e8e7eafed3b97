package process

import "syscall"

// attributes makes a process exit with its parent, because a test binary runs no
// cleanups when it times out.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
