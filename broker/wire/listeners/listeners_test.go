package listeners

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestInternalClientsGetThePeerAddressIfThereIsOne(t *testing.T) {
	const withPeer, withoutPeer, unregistered = 1, 2, 3
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.RegisterBroker{Node: withPeer, Epoch: 1, PeerHost: "peer", PeerPort: 9093},
		&metadata.RegisterBroker{Node: withoutPeer, Epoch: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	for node, want := range map[metadata.NodeID]string{withPeer: "peer:9093", withoutPeer: "host:9092", unregistered: "host:9092"} {
		host, port, ok := Resolve(image, withPeer, wire.InternalListener, node, "host", 9092)
		if got := fmt.Sprint(host, ":", port); !ok || got != want {
			t.Errorf("node %d: got %s and %t, want %s", node, got, ok, want)
		}
	}
}

func FuzzList(f *testing.F) {
	f.Add("::1", uint16(9092))
	f.Add("*A://a:1,B://", uint16(0))
	f.Fuzz(func(t *testing.T, host string, port uint16) {
		if e, ok := findEndpoint(host, "*"); ok && e.Host == "" {
			t.Errorf("%q has an endpoint without a host", host)
		}
		if host == "" || strings.Contains(host, ",") {
			return
		}
		want := Endpoint{"B", host, int32(port), true}
		list := Encode([]Endpoint{{"A", "a", 1, false}, want, {"C", "c", 3, true}})
		for _, name := range []string{"B", "*"} {
			if got, ok := findEndpoint(list, name); !ok || got != want {
				t.Errorf("%s of %q is %+v", name, list, got)
			}
		}
	})
}
