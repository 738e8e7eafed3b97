package transport

import (
	"errors"
	"testing"

	"github.com/pawlbroker/pawl/broker/wire"
)

func TestDelegatedClient(t *testing.T) {
	cfg := DefaultConfig()
	cfg.MaxConnections = 1
	s := NewServer(cfg)
	var lastID uint64
	// connect returns the context of a request after the hello, or none if the hello is rejected.
	connect := func(principal wire.Principal, peerErr error) (*Conn, wire.RequestContext) {
		lastID++
		c := accept(t, s, lastID, Endpoint{Self: &node1, RemoteHost: "10.0.0.2"})
		c.RestrictPeers(func(string) error { return peerErr })
		feed(t, c, wire.AppendRequest(nil, 0, "c", &wire.PeerHello{ClusterID: "c", Node: DelegatedClient, Principal: principal, ClientHost: "10.0.0.9"}))
		for _, r := range feed(t, c, request(1, 0)) {
			return c, r.Context()
		}
		return c, wire.RequestContext{}
	}
	expectRejected := func(principal wire.Principal, peerErr error) {
		t.Helper()
		c, got := connect(principal, peerErr)
		defer c.Close()
		if got != (wire.RequestContext{}) {
			t.Errorf("%q was served as %+v", string(principal), got)
		}
	}
	expectRejected("User:alice", errors.New("not a node"))
	expectRejected(wire.NodePrincipal, nil)
	expectRejected("", nil)
	for claimed, want := range map[wire.Principal]wire.Principal{"User:alice": "User:alice", "User:ANONYMOUS": wire.Anonymous} {
		c, got := connect(claimed, nil)
		if got != (wire.RequestContext{Listener: wire.HTTPListener, ClientHost: "10.0.0.9", Principal: want}) || s.peerCount != 0 {
			t.Errorf("%s was served as %+v, with %d peer connections", claimed, got, s.peerCount)
		}
		expectRejected("User:bob", nil) // by max.connections
		c.Close()
	}
	if usage := s.Usage(); usage != (Usage{}) {
		t.Errorf("after closing: %+v", usage)
	}
}
