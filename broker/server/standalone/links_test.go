package standalone

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
)

func TestPanicOfALinkWorkerBecomesAnError(t *testing.T) {
	r := linkRuntime{franz.NewRuntime(t.Context()), slog.New(slog.DiscardHandler)}
	if err := r.protect(func() { r.Parallel(2, func() { panic("bad response") }) }); !strings.Contains(fmt.Sprint(err), "bad response") {
		t.Errorf("got %v", err)
	}
}

func TestLinkWithoutTLSRecognizesAnAlert(t *testing.T) {
	source, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	go func() {
		for conn, err := source.Accept(); err == nil; conn, err = source.Accept() {
			_, _ = conn.Write([]byte{21, 3, 3, 0, 2, 2, 80})
			_, _ = io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	conn, err := (&linkHost{ctx: t.Context()}).newConn([]kgo.Opt{kgo.SeedBrokers(source.Addr().String())})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Request(kclient.AnyNode, &kmsg.MetadataRequest{}); !strings.Contains(fmt.Sprint(err), "tls alert") {
		t.Errorf("got %v", err)
	}
}
