package tcp

import (
	"io"
	"net"
)

// copyFile sends n bytes of f from pos through a user-space buffer. It is the fallback for sendfile.
func copyFile(tcp *net.TCPConn, f io.ReaderAt, pos, n int64) error {
	// Hiding all methods but Read keeps io.Copy from trying a zero-copy path.
	sent, err := io.Copy(tcp, struct{ io.Reader }{io.NewSectionReader(f, pos, n)})
	if err == nil && sent < n {
		err = io.ErrUnexpectedEOF
	}
	return err
}
