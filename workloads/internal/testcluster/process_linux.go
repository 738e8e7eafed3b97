package testcluster

import "syscall"

// processAttributes makes a node exit with the test binary, which runs no cleanups
// when it times out.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
