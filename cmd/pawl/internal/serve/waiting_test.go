package serve

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/internal/sys/ports"
)

func TestLiveWhileWaitingForControllers(t *testing.T) {
	controller, err := net.Listen("tcp", "127.0.0.1:0") // never responds
	if err != nil {
		t.Fatal(err)
	}
	defer controller.Close()
	httpAddr := ports.Address(ports.ForTest(t))
	o := options{broker: standalone.DefaultConfig(2), httpAddr: httpAddr}
	o.broker.DataDir, o.broker.Cluster = t.TempDir(), standalone.Cluster{Listen: "127.0.0.1:0", BootstrapServers: []string{controller.Addr().String()}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	stopped := make(chan error)
	go func() { stopped <- run(ctx, o, io.Discard, slog.New(slog.DiscardHandler)) }()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for path, want := range map[string]int{"/live": 200, "/ready": 503, "/metrics": 503} {
		resp, err := client.Get("http://" + httpAddr + path)
		for err != nil && ctx.Err() == nil {
			resp, err = client.Get("http://" + httpAddr + path)
		}
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: status %d, want %d", path, resp.StatusCode, want)
		}
	}
	cancel()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

func TestServiceIsWarnedOfATemporaryDataDirectory(t *testing.T) {
	for dir, want := range map[string]bool{"/tmp/kraft-combined-logs": true, "/var/tmp": true, "/var/lib/pawl": false, "/tmpfs": false} {
		var out bytes.Buffer
		warnIfTemporary(dir, true, slog.New(slog.NewTextHandler(&out, nil)))
		if strings.Contains(out.String(), "log.dirs") != want {
			t.Errorf("%s: logged %q", dir, &out)
		}
	}
}
