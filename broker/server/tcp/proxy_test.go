package tcp

import (
	"bufio"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/server/security"
)

const (
	proxyV1        = "PROXY TCP4 192.0.2.7 192.0.2.1 4000 9092\r\n"
	proxySignature = "\r\n\r\n\x00\r\nQUIT\n"
	proxyV2        = proxySignature + "\x21\x11\x00\x0c\xc0\x00\x02\x08\xc0\x00\x02\x01\x0f\xa0\x23\x84"
)

// openBehind is open for a listener that trusts the proxies in sources.
func openBehind(t *testing.T, sources string, maxPending int, timeout time.Duration) *door {
	d := open(t, DefaultConfig(), echo)
	n, err := security.New(security.Options{
		Listeners: []string{"PLAINTEXT"}, Log: slog.New(slog.DiscardHandler),
		Properties: security.Properties{"listener.name.plaintext.pawl.proxy.protocol.sources": sources},
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Listeners[0].MaxPending, n.Listeners[0].Timeout = maxPending, timeout
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d.addr = l.Addr().String()
	go d.ServeListener(Listener{Acceptor: l, Security: n.Listeners[0]}, d.host.Deliver)
	return d
}

func (d *door) wantServedAs(header, want string) {
	d.t.Helper()
	c := d.dial()
	c.send(append([]byte(header), framed(1, metadataRequest())...))
	c.receive()
	if _, got, _ := d.Clients(); got != want {
		d.t.Errorf("after %q the client is %s, want %s", header, got, want)
	}
}

func (d *door) wantRejected(header, logged string) {
	d.t.Helper()
	c := d.dial()
	c.send([]byte(header))
	c.cut()
	for deadline := time.Now().Add(time.Minute); !d.log.has(logged); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			d.t.Fatalf("after %q the log lacks %q", header, logged)
		}
	}
}

func TestProxyNamesTheClient(t *testing.T) {
	for header, want := range map[string]string{
		proxyV1: "192.0.2.7",
		proxyV2: "192.0.2.8",
		"PROXY TCP6 2001:db8::1 2001:db8::2 1 2\r\n": "2001:db8::1",
		"PROXY TCP4 127.0.0.1 192.0.2.1 1 2\r\n":     "0.0.0.0",
		"PROXY TCP6 ::1 ::1 1 2\r\n":                 "0.0.0.0",
		"PROXY UNKNOWN\r\n":                          "0.0.0.0",
		strings.Replace(proxyV2, "\x21", "\x20", 1):  "0.0.0.0", // LOCAL
	} {
		openBehind(t, "127.0.0.0/8", 8, time.Hour).wantServedAs(header, want)
	}
}

func TestBadProxyHeaderClosesOnlyItsConnection(t *testing.T) {
	for _, header := range []string{"PROXY TCP4 nonsense\r\n", proxySignature + "\x21\x11\xff\xff", string(framed(1, metadataRequest()))} {
		d := openBehind(t, "127.0.0.1", 8, time.Hour)
		d.wantRejected(header, "must send a valid PROXY protocol header")
		d.wantServedAs(proxyV1, "192.0.2.7")
	}
}

func TestUntrustedProxyHeaderIsNamed(t *testing.T) {
	for sources, header := range map[string]string{"": proxyV1, "192.0.2.0/24": proxyV2} {
		d := openBehind(t, sources, 8, time.Hour)
		d.wantRejected(header, "not in this listener's pawl.proxy.protocol.sources")
		d.wantServedAs("", "127.0.0.1")
	}
}

func TestSlowProxyHeader(t *testing.T) {
	openBehind(t, "127.0.0.1", 8, 100*time.Millisecond).wantRejected(proxySignature, "did not arrive in time")
	for _, maxPending := range []int{1, 8} { // with 1, the slow connection must make room
		d := openBehind(t, "127.0.0.1", maxPending, time.Hour)
		d.dial().send([]byte(proxySignature))
		d.wantServedAs(proxyV1, "192.0.2.7")
	}
}

func TestBadProxySettingsAreRejected(t *testing.T) {
	for key, value := range map[string]string{
		"pawl.proxy.protocol.sources":                          "balancer",
		"listener.name.controller.pawl.proxy.protocol.sources": "192.0.2.1",
	} {
		_, err := security.New(security.Options{Listeners: []string{"PLAINTEXT"}, Properties: security.Properties{key: value}, Log: slog.Default()})
		if err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s=%s: %v", key, value, err)
		}
	}
}

func FuzzProxyHeader(f *testing.F) {
	f.Add(proxyV1)
	f.Add(proxyV2)
	f.Fuzz(func(t *testing.T, header string) {
		client, err := readProxyHeader(bufio.NewReader(strings.NewReader(header)), &net.TCPAddr{IP: net.IPv6loopback})
		if err == nil && (client.IP.To16() == nil || client.IP.IsLoopback()) {
			t.Errorf("the client is %v", client)
		}
	})
}
