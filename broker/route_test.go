package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

// Without a handler the node closes the connection, and the call gets no response.
func TestEveryAPIHasAHandler(t *testing.T) {
	h := newCoordinatorHost(t, simdisk.New())
	for a := range api.All() {
		if a.Route == api.Connection || a.Peer != nil && a.Peer.OneWay {
			continue // no response from the node; every cluster test depends on these
		}
		req := a.Key.Request()
		if a.Key == api.AlterRemoteLog { // kmsg does not know pawl's own requests
			req = &wire.AlterRemoteLog{}
		}
		if a.Client != nil {
			req.SetVersion(a.Client.Max)
		} else {
			req.SetVersion(a.Peer.Version)
		}
		if produce, ok := req.(*kmsg.ProduceRequest); ok {
			produce.Acks = 1
		}
		t.Log(a.Key.Name())
		if resp := h.call(req); resp.Key() != req.Key() {
			t.Errorf("%s: got %T", a.Key.Name(), resp)
		}
	}
}
