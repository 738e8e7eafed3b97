package membership

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestPeerAddresses(t *testing.T) {
	m, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.RegisterBroker{Node: 1, Epoch: 1, PeerHost: "a", PeerPort: 1},
		&metadata.RegisterBroker{Node: 2, Epoch: 2, PeerHost: "registered", PeerPort: 22},
		&metadata.RegisterBroker{Node: 4, Epoch: 3},
		&metadata.RegisterBroker{Node: 5, Epoch: 4, PeerHost: "registered", PeerPort: 55, Fenced: true},
		&metadata.RegisterBroker{Node: 6, Epoch: 5, PeerHost: "registered", PeerPort: 66},
	})
	if err != nil {
		t.Fatal(err)
	}
	known := KnownPeers{Configured: []wire.Peer{{ID: 1, Host: "a", Port: 1}, {ID: 2, Host: "b", Port: 2}, {ID: 3, Host: "c", Port: 3}, {ID: 6, Host: "f", Port: 6}}}
	known.RecordAnnouncement(5, "said:5", 0)
	known.RecordAnnouncement(6, "said:6", 0)
	known.RecordAnnouncement(7, "said:7", 0)
	for led, want := range map[bool]string{
		true:  "[2@registered:22 5@said:5 6@registered:66 7@said:7 3@c:3]",
		false: "[2@b:2 5@said:5 6@said:6 7@said:7 3@c:3]",
	} {
		if got := fmt.Sprint(Peers(m, &known, 1, led)); got != want {
			t.Errorf("led=%t: peers %v, want %v", led, got, want)
		}
	}
}

func TestJoiningNodeAnnouncesItsAddress(t *testing.T) {
	var known KnownPeers
	now := clock.Instant(0)
	for _, address := range []string{"host:1", "nonsense", "host:70000", ":x", "[::1]:9093"} {
		known.RecordAnnouncement(5, address, now)
	}
	if news, _ := known.RecordAnnouncement(5, "[::1]:9093", now); news {
		t.Error("what was known is news")
	}
	if want := []wire.Peer{{ID: 5, Host: "::1", Port: 9093}}; !slices.Equal(known.Heard, want) {
		t.Errorf("peers %v, want %v", known.Heard, want)
	}
	for i := range metadata.NodeID(maxAnnounced + 5) {
		known.RecordAnnouncement(i, "h:1", now.Add(time.Hour))
		known.RecordAnnouncement(i, "h:2", now.Add(time.Hour))
	}
	if len(known.Heard) != maxAnnounced || len(known.changes) != maxAnnounced {
		t.Errorf("%d peers and %d moves are remembered, want at most %d", len(known.Heard), len(known.changes), maxAnnounced)
	}
}

// If two nodes with one id announce themselves every 300 ms, the hold-down time grows, and
// each hold-down logs one warning.
func TestFlappingAddressIsHeldDown(t *testing.T) {
	var known KnownPeers
	moves, lines := 0, 0
	now, end := clock.Instant(0), clock.Instant(0).Add(time.Hour)
	for ; now < end; now = now.Add(150 * time.Millisecond) {
		for _, address := range []string{"a:1", "b:2"} {
			news, line := known.RecordAnnouncement(5, address, now)
			if news {
				moves++
			}
			if line != nil {
				lines++
				if got := fmt.Sprint(line.Attrs); got != "[node=5 address=5@b:2 other_address=5@a:1]" && got != "[node=5 address=5@a:1 other_address=5@b:2]" {
					t.Errorf("line %s %v", line.Text, got)
				}
			}
		}
	}
	if moves > 15 || lines > moves || lines < 2 {
		t.Errorf("in an hour it moved %d times, with %d lines", moves, lines)
	}
	now = now.Add(maxHoldDown * 4) // and one of them is left, somewhere else
	if news, line := known.RecordAnnouncement(5, "c:3", now); !news || line != nil {
		t.Errorf("a node that moves once is not followed, with line %v", line)
	}
}

func TestRegisteredAddressesThatAreNotUsed(t *testing.T) {
	second := &metadata.RegisterBroker{Node: 2, Epoch: 2, PeerHost: "registered", PeerPort: 2}
	image := func(more ...metadata.Record) metadata.Image {
		m, _, err := metadata.Apply(metadata.Image{}, 1, append([]metadata.Record{
			&metadata.RegisterBroker{Node: 1, Epoch: 1, PeerHost: "registered", PeerPort: 1}, second,
			&metadata.RegisterBroker{Node: 3, Epoch: 3, PeerHost: "registered", PeerPort: 3},
		}, more...))
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	known := KnownPeers{Self: wire.Peer{ID: 1, Host: "moved", Port: 1}, Configured: []wire.Peer{{ID: 2, Host: "configured", Port: 2}}}
	expect := func(when string, m metadata.Image, want string) {
		t.Helper()
		if got := fmt.Sprint(Peers(m, &known, 1, true)); got != want {
			t.Errorf("%s: peers %v, want %v", when, got, want)
		}
	}
	expect("this node has moved", image(), "[2@configured:2]")
	known.Self.Host = "registered"
	expect("node 3 is marked", image(&metadata.ConfigureBroker{Node: 3, Name: metadata.StaleAddressConfig, Value: "3"}), "[2@registered:2]")
	expect("an earlier registration is marked", image(&metadata.ConfigureBroker{Node: 3, Name: metadata.StaleAddressConfig, Value: "0"}),
		"[2@registered:2 3@registered:3]")
	known.RecordAnnouncement(2, "voted:2", 0)
	known.RecordElectionAddress(second, "voted:2")
	expect("node 2 has voted from elsewhere", image(), "[3@registered:3 2@voted:2]")
	expect("node 2 has registered again", image(&metadata.RegisterBroker{Node: 2, Epoch: 4, PeerHost: "again", PeerPort: 2}), "[2@again:2 3@registered:3]")
}
