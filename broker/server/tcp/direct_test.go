package tcp

import (
	"bytes"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The loop must not wait for a client that does not read, and the writer must continue in the middle of a response.
func TestSmallResponsesSurviveAFullSocket(t *testing.T) {
	const requests = 100
	name := strings.Repeat("t", 7001)
	handled := make(chan struct{}, 1)
	d := open(t, DefaultConfig(), func(env broker.Env, ev broker.Event) {
		if r, ok := ev.(broker.Request); ok {
			env.Network.Reply(r.Caller, wire.Response{Body: &wire.FetchResponse{Topics: []wire.FetchTopic{{Topic: name}}}})
			handled <- struct{}{}
		}
	})
	c := d.dial()
	for i := range int32(requests) {
		c.send(framed(i, fetchRequest()))
		<-handled
		d.mu.Lock()
		d.conns[1].tcp.SetWriteBuffer(4 << 10)
		d.mu.Unlock()
	}
	for want := range int32(requests) {
		if got, body := c.receive(); got != want || !bytes.Contains(body, []byte(name)) {
			t.Fatalf("response %d of %d bytes, want all of response %d", got, len(body), want)
		}
	}
}
