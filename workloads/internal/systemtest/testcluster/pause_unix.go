//go:build unix

package testcluster

import "syscall"

// Pause stops the process with SIGSTOP. Its connections stay open.
func (n *Node) Pause() { n.signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (n *Node) Resume() { n.signal(syscall.SIGCONT) }
