package dev

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/internal/sys/ports"
)

func TestServicesGetTheirOwnPorts(t *testing.T) {
	var reservations ports.Reservations
	defer reservations.Release()
	plan := func(count int, set ...string) ([]node, error) {
		nodes, err := planNodes(count, "0.0.0.0:19092", "d")
		if err != nil {
			t.Fatal(err)
		}
		return nodes, enableServices(nodes, set, &reservations)
	}
	nodes, err := plan(3)
	addrs := map[string]bool{}
	for i, n := range nodes {
		addrs[n.Registry], addrs[n.Proxy] = true, true
		for _, want := range []string{"pawl.registry.listen=" + n.Registry, "pawl.proxy.listen=" + n.Proxy, "pawl.http.console.write=true"} {
			if !slices.Contains(serveArgs(nodes, i, nil), want) {
				t.Errorf("node %d lacks %s", n.ID, want)
			}
		}
	}
	if err != nil || len(addrs) != 6 || addrs["127.0.0.1:8081"] {
		t.Errorf("addresses %v, error %v", addrs, err)
	}
	if nodes, err := plan(3, "pawl.registry.listen=", "pawl.proxy.listen=", "pawl.http.console=false"); err != nil || len(nodes[0].settings) != 0 {
		t.Errorf("turned off: %v, %v", nodes[0].settings, err)
	}
	if _, err := plan(2, "pawl.proxy.listen=:1"); err == nil {
		t.Error("two nodes share an address")
	}
	if nodes, err := plan(1, "pawl.proxy.listen=:1"); err != nil || nodes[0].Proxy != ":1" {
		t.Errorf("one node: %q, %v", nodes[0].Proxy, err)
	}

	// An outgoing connection could take an ephemeral port before the node listens on it.
	const firstEphemeralPort = 32768
	taken := ports.ForTest(t)
	addr, err := reserveServicePort(&reservations, taken)
	if err != nil || addr == ports.Address(taken) || netip.MustParseAddrPort(addr).Port() >= firstEphemeralPort {
		t.Errorf("instead of port %d: %s, %v", taken, addr, err)
	}
}
