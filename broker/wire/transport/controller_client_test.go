package transport

import (
	"slices"
	"testing"
)

func TestControllerClientsLeaveRoomForPeers(t *testing.T) {
	s := NewServer(DefaultConfig())
	var last uint64
	connect := func(steps string) (c *Conn, served bool) {
		last++
		c = accept(t, s, last, Endpoint{Self: &node1})
		return c, !slices.Contains(converse(c, steps), "closed")
	}
	var client *Conn
	for i := range maxControllerClients {
		var served bool
		if client, served = connect("versions cluster"); !served {
			t.Fatalf("client %d was rejected", i)
		}
	}
	if _, served := connect("versions"); served {
		t.Error("a client above the limit was served")
	}
	if _, served := connect("hello"); !served {
		t.Error("a peer was rejected")
	}
	client.Close()
	if _, served := connect("versions"); !served {
		t.Error("a closed connection still counts")
	}
}
