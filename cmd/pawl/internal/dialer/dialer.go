// Package dialer opens the connections of Kafka clients, and fails those to a hung broker
// so that the client turns to another one long before its own timeouts.
//
// A connection that has waited for a while starts a probe: an ApiVersions request on a new
// connection. A broker is hung while its probe is overdue and another broker has responded.
// A slow broker answers the probe in the end, and is given more time from then on.
package dialer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/security"
)

const (
	// connectDelay and requestDelay are how long a new and an established connection wait
	// before a probe starts. requestDelay exceeds the wait of an idle consumer's fetch.
	connectDelay = 200 * time.Millisecond
	requestDelay = time.Second
	// A probe is overdue after firstProbeTimeout, or after laterProbeTimeout if the broker has responded before.
	firstProbeTimeout = time.Second
	laterProbeTimeout = 3 * time.Second
	checkInterval     = 50 * time.Millisecond
)

// Dialer is shared by the clients of a command, so that a hung broker delays it only once.
type Dialer struct {
	dial    DialFunc
	timeout time.Duration
	ctx     context.Context // of the probes
	cancel  context.CancelFunc
	probes  sync.WaitGroup

	mu      sync.Mutex
	brokers map[string]*brokerState // by address
}

// brokerState is what a Dialer knows about the responsiveness of one address.
type brokerState struct {
	lastResponse time.Time     // zero if there was none
	probeStart   time.Time     // zero unless a probe is in flight
	slowestProbe time.Duration // of those that got a response
}

// New returns a Dialer whose attempts to connect take at most timeout.
func New(dial DialFunc, timeout time.Duration) *Dialer {
	ctx, cancel := context.WithCancel(context.Background())
	return &Dialer{dial: dial, timeout: timeout, ctx: ctx, cancel: cancel, brokers: map[string]*brokerState{}}
}

// Close ends the probes.
func (d *Dialer) Close() {
	d.mu.Lock()
	d.cancel()
	d.mu.Unlock()
	d.probes.Wait()
}

// Options configure the connections of one client.
type Options struct {
	TLS *tls.Config // nil for plaintext
	// AbortRequests fails established connections too, so the client may repeat a request that
	// has taken effect. Otherwise a connection is failed only before its first response.
	AbortRequests bool
}

// Func returns a function for kgo.Dialer.
func (d *Dialer) Func(opts Options) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		if d.isHung(addr) {
			return nil, hungError(addr)
		}
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		stop := d.watch(addr, opts.TLS, connectDelay, func() { cancel(ErrHung) })
		defer stop()
		c, err := d.Connect(ctx, addr, opts.TLS)
		switch {
		case err == nil:
			return &conn{Conn: c, dialer: d, addr: addr, opts: opts}, nil
		case errors.Is(context.Cause(ctx), ErrHung):
			return nil, hungError(addr)
		}
		return nil, err
	}
}

// Unresponsive returns the addresses whose probes have had no response so far, in order.
func (d *Dialer) Unresponsive() (addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for addr, b := range d.brokers {
		if b.unresponsiveFor() > connectDelay {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// Connect opens a connection that the Dialer does not watch. config is nil for plaintext.
func (d *Dialer) Connect(ctx context.Context, addr string, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	c, err := d.dial(ctx, "tcp", addr)
	if err != nil || config == nil {
		return c, err
	}
	host, _, _ := net.SplitHostPort(addr) // the dial has checked it
	secured := tls.Client(c, security.ForHost(config, host))
	if err := secured.HandshakeContext(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return secured, nil
}

// watch probes addr after delay, and again at growing intervals, until stop is called.
// It calls abort if the broker is hung.
func (d *Dialer) watch(addr string, config *tls.Config, delay time.Duration, abort func()) (stop func()) {
	stopped := make(chan struct{})
	timer := time.AfterFunc(delay, func() {
		var nextProbe time.Time
		// Check every checkInterval whether the broker is hung. The pause between probes doubles, up to a
		// minute, because a healthy broker may hold a request for a long time.
		for interval := requestDelay; !d.isHung(addr); {
			if time.Now().After(nextProbe) {
				d.startProbe(addr, config)
				nextProbe = time.Now().Add(interval)
				interval = min(2*interval, time.Minute)
			}
			select {
			case <-stopped:
				return
			case <-time.After(checkInterval):
			}
		}
		abort()
	})
	return func() {
		timer.Stop()
		close(stopped)
	}
}

// startProbe probes addr in the background, unless a probe of it is in flight or the Dialer is closed.
func (d *Dialer) startProbe(addr string, config *tls.Config) {
	d.mu.Lock()
	defer d.mu.Unlock()
	b := d.stateOf(addr)
	if !b.probeStart.IsZero() || d.ctx.Err() != nil {
		return
	}
	b.probeStart = time.Now()
	d.probes.Go(func() {
		err := d.probe(addr, config)
		d.mu.Lock()
		defer d.mu.Unlock()
		if err == nil {
			b.lastResponse = time.Now()
			b.slowestProbe = max(b.slowestProbe, time.Since(b.probeStart))
		}
		b.probeStart = time.Time{}
	})
}

// probe waits for the first byte of an ApiVersions response, which needs no login. It outlasts
// the command's timeout, so that Unresponsive still names the broker then.
func (d *Dialer) probe(addr string, config *tls.Config) error {
	ctx, cancel := context.WithTimeout(d.ctx, 2*d.timeout+laterProbeTimeout)
	defer cancel()
	c, err := d.Connect(ctx, addr, config)
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	request := kmsg.NewRequestFormatter(kmsg.FormatterClientID("pawl")).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)
	if _, err = c.Write(request); err == nil {
		_, err = c.Read(make([]byte, 4<<10))
	}
	return err
}

func (d *Dialer) recordResponse(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stateOf(addr).lastResponse = time.Now()
}

// isHung reports whether the probe of addr is overdue while some other broker has responded.
func (d *Dialer) isHung(addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	b := d.stateOf(addr)
	probeTimeout := firstProbeTimeout
	// A broker that has responded before gets longer: twice its slowest probe, up to the timeout, and at
	// least laterProbeTimeout.
	if !b.lastResponse.IsZero() {
		probeTimeout = max(laterProbeTimeout, min(2*b.slowestProbe, d.timeout))
	}
	if b.unresponsiveFor() <= probeTimeout {
		return false
	}
	for _, other := range d.brokers {
		if other != b && !other.lastResponse.IsZero() {
			return true
		}
	}
	return false // there is no alternative, or the network is slow
}

// stateOf returns the entry for addr, which it creates if necessary. The caller must hold d.mu.
func (d *Dialer) stateOf(addr string) *brokerState {
	if d.brokers[addr] == nil {
		d.brokers[addr] = &brokerState{}
	}
	return d.brokers[addr]
}

// unresponsiveFor is how long a probe has been in flight without a response on any connection.
func (b *brokerState) unresponsiveFor() time.Duration {
	if b.probeStart.IsZero() {
		return 0
	}
	return min(time.Since(b.probeStart), time.Since(b.lastResponse))
}
