package peerproxy

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// Package pawltest tests partitions with real nodes.
func FuzzReadSource(f *testing.F) {
	hello := kmsg.NewRequestFormatter().AppendRequest(nil, &wire.PeerHello{Node: 7}, 1)
	if got := readSource(bytes.NewReader(hello)); got != 7 {
		f.Fatalf("got node %d, want 7", got)
	}
	f.Add(hello)
	f.Fuzz(func(t *testing.T, frame []byte) {
		if node := readSource(bytes.NewReader(frame)); node != -1 && len(frame) < len(hello) {
			t.Fatalf("got node %d from a truncated handshake", node)
		}
	})
}
