//go:build outages && linux

package outages

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// host is the last byte of an address in the sandbox's network, which has no route out. A node's host is its id.
type host byte

const (
	clientHost host = 100
	// These are addresses of the bridge, where the test process runs.
	testHost         host = 200
	firstNameServer  host = 201
	secondNameServer host = 202
)

var nodeHosts = []host{1, 2, 3}

// String returns the name of the host's namespace, and of its port on the bridge.
func (h host) String() string { return fmt.Sprint("host", byte(h)) }

func (h host) domainName() string { return h.String() + ".pawl.test" }
func (h host) addr() netip.Addr   { return netip.AddrFrom4([4]byte{192, 0, 2, byte(h)}) }
func (h host) ip() string         { return h.addr().String() }

// command returns a command that runs on the host.
func (h host) command(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.String()}, args...)...)
}

const firewall = `table bridge test {
	chain faults { }
	chain from_hosts { type filter hook prerouting priority 0; jump faults; }
	chain from_test { type filter hook output priority 0; jump faults; }
}`

func startNetwork(t *testing.T) {
	run(t, "sh", "-ec", "ip link set lo up; ip link add br0 address 02:00:00:00:00:01 up type bridge")
	for _, h := range []host{testHost, firstNameServer, secondNameServer} {
		run(t, "ip", "address", "add", h.ip()+"/24", "dev", "br0")
	}
	for _, h := range append([]host{clientHost}, nodeHosts...) {
		run(t, "sh", "-ec", `
			ip netns add $0
			ip link add $0 up master br0 type veth peer name eth0 netns $0
			ip -n $0 address add $1/24 dev eth0
			ip -n $0 link set eth0 up
			ip -n $0 link set lo up`, h.String(), h.ip())
	}
	run(t, "nft", firewall)

	var resolver []byte
	for _, h := range []host{firstNameServer, secondNameServer} {
		conn, err := net.ListenPacket("udp", h.ip()+":53")
		must(t, err)
		go serveNames(conn)
		resolver = fmt.Appendln(resolver, "nameserver", h.ip())
	}
	must(t, os.WriteFile(scratch+"/resolv.conf", resolver, 0o644))
	run(t, "mount", "--bind", scratch+"/resolv.conf", "/etc/resolv.conf")
}

// serveNames responds to DNS queries for the nodes' hosts.
func serveNames(conn net.PacketConn) {
	query := make([]byte, 1500)
	for {
		n, client, err := conn.ReadFrom(query)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(query[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response, m.Authoritative, m.RecursionAvailable = true, true, true
		q := m.Questions[0]
		i := slices.IndexFunc(nodeHosts, func(h host) bool { return h.domainName()+"." == q.Name.String() })
		if i < 0 {
			m.RCode = dnsmessage.RCodeNameError
		} else if q.Type == dnsmessage.TypeA {
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 30},
				Body:   &dnsmessage.AResource{A: nodeHosts[i].addr().As4()},
			}}
		}
		if response, err := m.Pack(); err == nil {
			conn.WriteTo(response, client) // fails if the firewall drops it
		}
	}
}

// cut drops all IP packets between h and the others. ARP still passes, so a sender gets no error.
func cut(t *testing.T, h host, others ...host) { dropAbove(t, 0, h, others...) }

// dropAbove is cut for the packets above a size.
func dropAbove(t *testing.T, sizeBytes int, h host, others ...host) {
	const rule = "add rule bridge test faults ip saddr %s ip daddr %s meta length > %d drop;"
	var rules string
	for _, other := range others {
		rules += fmt.Sprintf(rule, h.ip(), other.ip(), sizeBytes)
		rules += fmt.Sprintf(rule, other.ip(), h.ip(), sizeBytes)
	}
	run(t, "nft", rules)
}

func healNetwork(t *testing.T) { run(t, "nft", "flush chain bridge test faults") }

// resetConnections resets the TCP connections between two hosts.
func resetConnections(t *testing.T, a, b host) {
	output := run(t, a.command("ss", "--kill", "--tcp", "--numeric", "dst", b.ip()).Args...)
	if !strings.Contains(output, b.ip()) {
		t.Fatalf("no connection was reset; the kernel needs CONFIG_INET_DIAG_DESTROY: %s", output)
	}
}
