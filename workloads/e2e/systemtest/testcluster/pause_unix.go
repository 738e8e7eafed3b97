//go:build unix

package testcluster

import (
	"syscall"
	"time"
)

// Pause stops the process with SIGSTOP, and waits until all its threads have stopped: on a busy machine they go on
// serving after the signal is sent. Its connections stay open. The node must not be paused already.
func (n *Node) Pause() {
	n.t.Helper()
	n.signal(syscall.SIGSTOP)
	for deadline := time.Now().Add(Timeout); time.Now().Before(deadline); time.Sleep(100 * time.Microsecond) {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(n.process().PID(), &status, syscall.WUNTRACED|syscall.WNOHANG, nil)
		if err != nil || pid != 0 && (status.Exited() || status.Signaled()) {
			n.t.Fatalf("node %d ended instead of pausing: status %#x, error %v", n.ID, status, err)
		}
		if pid != 0 {
			return
		}
	}
	n.t.Fatalf("node %d does not pause", n.ID)
}

// Resume continues a paused process.
func (n *Node) Resume() { n.signal(syscall.SIGCONT) }
