package wire

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyBrokersCanAttachAContext(t *testing.T) {
	alice := RequestContext{Listener: "EXTERNAL", ClientHost: "192.0.2.1", Principal: "User:alice"}
	bob := RequestContext{Listener: "INTERNAL", ClientHost: "192.0.2.2", Principal: "User:bob"}
	broker := RequestContext{Listener: "CONTROLLER", Principal: "User:broker"}
	forBob := &kmsg.CreateTopicsRequest{Version: 7}
	bob.Attach(&forBob.UnknownTags)

	fromAlice, _, err := Decode(peerFrame(forBob), decompressed)
	if fromAlice.SetContext(alice); err != nil || fromAlice.Context() != alice {
		t.Fatalf("from a client: got %+v, %v", fromAlice.Context(), err)
	}
	for name, c := range map[string]struct {
		sent kmsg.Request
		want RequestContext
	}{
		"forwarded":                     {Envelope(&fromAlice), alice},
		"forwarded by an older release": {Envelope(&Request{Body: forBob}), RequestContext{}},
		"auto-creation":                 {forBob, bob},
		"the broker's own":              {&kmsg.CreateTopicsRequest{Version: 7}, broker},
	} {
		got, _, err := DecodePeer(peerFrame(c.sent), 2, decompressed)
		if got.SetContext(broker); err != nil || got.Context() != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", name, got.Context(), err, c.want)
		}
	}
}
