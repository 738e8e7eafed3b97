package tcp

import (
	"crypto/tls"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/wire"
)

// serveTLS adds a listener with TLS, to which d.dial then connects. self makes it the peer listener.
func (d *door) serveTLS(self *wire.PeerHello) {
	n, err := security.New(security.Options{Listeners: []string{"SSL"}, Log: slog.New(slog.DiscardHandler), Properties: security.Properties{
		"ssl.keystore.location": securitytest.File(d.t, securitytest.NewCA().Issue("node").PEM()),
	}})
	if err != nil {
		d.t.Fatal(err)
	}
	n.Listeners[0].MaxPending = 1
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		d.t.Fatal(err)
	}
	d.addr = l.Addr().String()
	go d.ServeListener(Listener{Acceptor: l, Security: n.Listeners[0], Self: self}, d.host.Deliver)
}

func TestOnlyClientsWaitForAHandshakeSlot(t *testing.T) {
	d := open(t, DefaultConfig(), echo)
	slots := max(runtime.GOMAXPROCS(0)-1, 1)
	for range slots {
		handshakes.Acquire()
	}
	release := sync.OnceFunc(func() {
		for range slots {
			handshakes.Release()
		}
	})
	defer release()
	config := &tls.Config{InsecureSkipVerify: true}

	d.serveTLS(nil)
	results := make(chan error, 2)
	for range cap(results) { // the second one exceeds MaxPending, and must not replace the first
		c := tls.Client(d.dial(), config)
		go func() { results <- c.Handshake() }()
	}
	d.serveTLS(&wire.PeerHello{Node: 1})
	if err := tls.Client(d.dial(), config).Handshake(); err != nil {
		t.Errorf("the peer's handshake: %v", err)
	}
	select {
	case err := <-results:
		t.Fatalf("a client's handshake has ended without a slot: %v", err)
	case <-time.After(evictAfter * 5 / 4):
	}
	release()
	for range cap(results) {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
}

func TestProxyHeaderIsNamedOnATLSListener(t *testing.T) {
	d := open(t, DefaultConfig(), echo)
	d.serveTLS(nil)
	d.wantRejected(proxyV2, "a PROXY protocol header")
}

func TestResetDuringAHandshakeIsNoFailedLogin(t *testing.T) {
	closed := make(chan struct{})
	d := open(t, DefaultConfig(), func(_ broker.Env, ev broker.Event) {
		if _, ok := ev.(broker.ConnClosed); ok {
			close(closed)
		}
	})
	d.serveTLS(nil)
	socket, err := net.Dial("tcp", d.addr)
	if err != nil {
		t.Fatal(err)
	}
	resetOnClose(socket)
	leave := func(tls.ConnectionState) error { return socket.Close() }
	if tls.Client(socket, &tls.Config{InsecureSkipVerify: true, VerifyConnection: leave}).Handshake() == nil {
		t.Fatal("the handshake has completed")
	}
	<-closed
	d.Close()
	if d.log.has("authentication failed") {
		t.Error("the node has logged a failed login")
	}
}
