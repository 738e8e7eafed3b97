package tcp

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
)

func TestEachCloseIsCountedOnceWithItsReason(t *testing.T) {
	request := framed(1, metadataRequest())
	file, _ := segment(t, 48<<20)
	for reason, test := range map[*remedy.Counter]struct {
		sent     []byte
		response wire.Response
	}{
		remedy.Idle:              {},
		remedy.IncompleteRequest: {sent: request[:len(request)-1]},
		remedy.InvalidRequest:    {sent: []byte("GET / HTTP/1.1\r\n")},
		remedy.FailedRequest:     {request, wire.Response{Close: true}},
		remedy.StaleMetadata:     {request, wire.Response{Body: new(kmsg.MetadataResponse), Close: true}},
		remedy.UnreadResponse:    {framed(1, fetchRequest()), fetched(file, 0, 48<<20)},
	} {
		t.Run(reason.Reason, func(t *testing.T) {
			want := map[*remedy.Counter]int64{reason: 1}
			for _, c := range remedy.Closes {
				want[c] += c.Load()
			}
			cfg := DefaultConfig()
			switch reason {
			case remedy.Idle:
				cfg.IdleTimeout = time.Millisecond
			case remedy.IncompleteRequest:
				cfg.FrameTimeout = time.Millisecond
			case remedy.UnreadResponse:
				cfg.WriteTimeout = time.Millisecond
			}
			closed := make(chan struct{})
			d := open(t, cfg, func(env broker.Env, ev broker.Event) {
				switch ev := ev.(type) {
				case broker.Request:
					env.Network.Reply(ev.Caller, test.response)
				case broker.ConnClosed:
					close(closed)
				}
			})
			if c := d.dial(); test.sent != nil {
				c.send(test.sent)
			}
			<-closed
			d.Close()
			for _, c := range remedy.Closes {
				if c.Load() != want[c] {
					t.Errorf("%s is %d, want %d", c.Reason, c.Load(), want[c])
				}
			}
		})
	}
}
