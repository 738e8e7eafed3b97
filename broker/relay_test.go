package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestDetourEndsWithTimeOrAReply(t *testing.T) {
	const failing, relaying metadata.NodeID = 1, 2
	start := clock.Instant(0).Add(relayAfter)
	end := start.Add(relayFor)
	r := relay{failures: map[metadata.NodeID]callFailures{}, markersUntil: map[metadata.NodeID]clock.Instant{relaying: end}}
	r.observe(PeerReply{From: failing, Err: wire.ErrPeerGone}, 0)
	r.observe(PeerReply{From: failing, Err: wire.ErrPeerGone}, start)
	marker, other := &kmsg.WriteTxnMarkersRequest{}, &kmsg.AddPartitionsToTxnRequest{}
	if !r.avoidsLink(failing, other, start) || r.avoidsLink(relaying, other, start) {
		t.Error("requests other than markers must avoid only the link that has failed")
	}
	for _, peer := range []metadata.NodeID{failing, relaying} {
		if !r.avoidsLink(peer, marker, end-1) || r.avoidsLink(peer, marker, end) {
			t.Errorf("the detour to node %d does not end after %v", peer, relayFor)
		}
		r.observe(PeerReply{From: peer}, start)
		if r.avoidsLink(peer, marker, start) {
			t.Errorf("the detour to node %d outlasts its reply", peer)
		}
	}
}

func TestOnlyAThirdNodeRelays(t *testing.T) {
	const self, peer, third metadata.NodeID = 1, 2, 3
	for controller, want := range map[metadata.NodeID]metadata.NodeID{metadata.NoNode: peer, self: peer, peer: peer, third: third} {
		r := relay{
			node:         &wiring.Node{ID: self, Now: func() clock.Instant { return 0 }},
			controller:   func() metadata.NodeID { return controller },
			markersUntil: map[metadata.NodeID]clock.Instant{peer: clock.Never},
		}
		if got, _ := r.nextHop(peer, &kmsg.WriteTxnMarkersRequest{}); got != want {
			t.Errorf("with controller %d the next hop is %d, want %d", controller, got, want)
		}
	}
}
