//go:build !linux

package tcp

// Portable replacements for the sendfile and MSG_MORE paths that Linux uses.

import (
	"net"
	"syscall"

	"github.com/pawlbroker/pawl/storage/vfs"
)

func sendFile(tcp *net.TCPConn, _ syscall.RawConn, f vfs.File, pos, n int64) error {
	return copyFile(tcp, f, pos, n)
}

func writeAll(tcp *net.TCPConn, _ syscall.RawConn, p []byte, _ bool) error {
	_, err := tcp.Write(p)
	return err
}

func limitUnsent(syscall.RawConn, int) {}
