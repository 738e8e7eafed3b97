package dialer

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// echoServer stands in for a broker. It echoes nothing while gate is locked.
type echoServer struct {
	addr string
	gate sync.RWMutex
}

func newEchoServer(t *testing.T) *echoServer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	s := &echoServer{addr: l.Addr().String()}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				buf := make([]byte, 1024)
				for n, err := c.Read(buf); err == nil; n, err = c.Read(buf) {
					s.gate.RLock()
					c.Write(buf[:n])
					s.gate.RUnlock()
				}
			}()
		}
	}()
	return s
}

func (s *echoServer) hang(t *testing.T) (resume func()) {
	s.gate.Lock()
	resume = sync.OnceFunc(s.gate.Unlock)
	t.Cleanup(resume)
	return resume
}

func roundTrip(c net.Conn) error {
	if _, err := c.Write([]byte{1}); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

// contact dials and completes a round trip.
func contact(t *testing.T, d *Dialer, s *echoServer, opts Options) (net.Conn, error) {
	c, err := d.Func(opts)(t.Context(), "tcp", s.addr)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { c.Close() })
	return c, roundTrip(c)
}

func newDialer(t *testing.T) *Dialer {
	d := New(Network(t.Context()), time.Minute)
	t.Cleanup(d.Close)
	return d
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out")
		}
	}
}

func TestHungBrokerFailsUntilItResponds(t *testing.T) {
	t.Parallel()
	d, healthy, hung, hungTLS := newDialer(t), newEchoServer(t), newEchoServer(t), newEchoServer(t)
	resume := hung.hang(t)
	hungTLS.hang(t)
	_, err := contact(t, d, healthy, Options{})
	must(t, err)
	handshake := make(chan error)
	go func() {
		_, err := contact(t, d, hungTLS, Options{TLS: &tls.Config{}})
		handshake <- err
	}()
	_, err = contact(t, d, hung, Options{})
	_, again := d.Func(Options{})(t.Context(), "tcp", hung.addr)
	for _, err := range []error{err, again, <-handshake} {
		if !errors.Is(err, ErrHung) {
			t.Errorf("got %v, want ErrHung", err)
		}
	}
	if silent := d.Unresponsive(); len(silent) != 2 || slices.Contains(silent, healthy.addr) {
		t.Errorf("%v are silent, want %s and %s", silent, hung.addr, hungTLS.addr)
	}
	resume()
	await(t, func() bool { _, err := contact(t, d, hung, Options{}); return err == nil })
}

func TestSoleBrokerIsWaitedFor(t *testing.T) {
	t.Parallel()
	d, slow := newDialer(t), newEchoServer(t)
	resume, result := slow.hang(t), make(chan error)
	go func() {
		_, err := contact(t, d, slow, Options{})
		result <- err
	}()
	await(t, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.stateOf(slow.addr).unresponsiveFor() > firstProbeTimeout+4*checkInterval
	})
	resume()
	must(t, <-result)
}

func TestRequestsAreAbortedOnlyIfAllowed(t *testing.T) {
	t.Parallel()
	d, healthy, hung := newDialer(t), newEchoServer(t), newEchoServer(t)
	_, healthyErr := contact(t, d, healthy, Options{})
	abortable, abortableErr := contact(t, d, hung, Options{AbortRequests: true})
	patient, patientErr := contact(t, d, hung, Options{})
	must(t, errors.Join(healthyErr, abortableErr, patientErr))
	resume, result := hung.hang(t), make(chan error)
	go func() { result <- roundTrip(patient) }()
	if err := roundTrip(abortable); !errors.Is(err, ErrHung) {
		t.Errorf("got %v, want ErrHung", err)
	}
	resume()
	must(t, <-result)
}
