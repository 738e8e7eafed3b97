package link

import (
	"net"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/franz"
)

// silentConn never responds.
type silentConn chan struct{}

func (c silentConn) Request(int32, kmsg.Request) (kmsg.Response, error) {
	<-c
	return nil, net.ErrClosed
}

func (c silentConn) Close() { close(c) }

func TestPromotionGivesUpOnASilentSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connect := func() (Conn, error) { return make(silentConn), nil }
		env := Env{Runtime: franz.NewRuntime(t.Context()), Connect: connect, Dial: func([]string, []byte) (Conn, error) { return connect() }}
		p := promoter{session: session{env: env, link: &metadata.Link{Spec: Spec{Bootstrap: []string{"source:9092"}}.Encode()}}}
		if err := p.run(nil); !kclient.Retriable(err) {
			t.Errorf("got %v", err)
		}
	})
}
