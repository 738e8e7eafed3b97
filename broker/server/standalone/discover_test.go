package standalone

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestANodeWithoutAResponseFormsNoCluster(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		for range 3 {
			if conn, err := server.Accept(); err == nil {
				conn.Close()
			}
		}
	}()
	cfg, log := DefaultConfig(4), slog.New(slog.DiscardHandler)
	cfg.DataDir, cfg.Listen = t.TempDir(), "127.0.0.1:0"
	cfg.Cluster = Cluster{Listen: "127.0.0.1:0", BootstrapServers: []string{server.Addr().String()}}
	if err := cfg.Discover(ctx, log); !errors.Is(err, context.Canceled) {
		t.Fatalf("Discover returned %v before it was cancelled", err)
	}
	if _, err := Start(cfg, log); err == nil || host.Formatted(cfg.DataDir) {
		t.Fatalf("Start returned %v, want an error and an untouched directory", err)
	}
}

func FuzzDiscoveryResponse(f *testing.F) {
	body := (&wire.PeerHello{ClusterID: "c", Node: 1}).AppendTo(make([]byte, 4))
	f.Add(append([]byte{0, 0, 0, byte(len(body))}, body...))
	f.Fuzz(func(t *testing.T, response []byte) {
		hello, err := sendHello(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(response), io.Discard}, &wire.PeerHello{Node: wire.NoPeer})
		if err == nil && (hello.ClusterID == "" || hello.Node < 0) {
			t.Fatalf("accepted %+v", hello)
		}
	})
}
