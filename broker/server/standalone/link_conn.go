package standalone

import (
	"net"
	"sync"
	"time"
)

// progressConn turns each deadline into a limit on the time without progress: whenever bytes move, the deadline is as far
// away as when it was set. franz-go sets one deadline for a whole request or response, which a slow line may never meet.
type progressConn struct {
	net.Conn
	read, write slidingDeadline
}

func newProgressConn(c net.Conn) *progressConn {
	return &progressConn{Conn: c, read: slidingDeadline{apply: c.SetReadDeadline}, write: slidingDeadline{apply: c.SetWriteDeadline}}
}

func (c *progressConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read.extend(n)
	return n, err
}

func (c *progressConn) Write(p []byte) (written int, err error) {
	const pieceBytes = 16 << 10 // Conn.Write returns only when it has taken all bytes
	for n := 0; written < len(p) && err == nil; written += n {
		n, err = c.Conn.Write(p[written:min(written+pieceBytes, len(p))])
		c.write.extend(n)
	}
	return written, err
}

func (c *progressConn) SetReadDeadline(t time.Time) error  { return c.read.set(t) }
func (c *progressConn) SetWriteDeadline(t time.Time) error { return c.write.set(t) }

func (c *progressConn) SetDeadline(t time.Time) error {
	if err := c.read.set(t); err != nil {
		return err
	}
	return c.write.set(t)
}

type slidingDeadline struct {
	apply   func(time.Time) error
	mu      sync.Mutex
	timeout time.Duration // not positive if there is no deadline, or if it cancels the operation
}

func (d *slidingDeadline) set(t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timeout = time.Until(t)
	return d.apply(t)
}

func (d *slidingDeadline) extend(bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes > 0 && d.timeout > 0 {
		_ = d.apply(time.Now().Add(d.timeout)) // the next operation finds a closed connection
	}
}
