package serve

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

// notice is a writer that says when something was written.
type notice struct {
	bytes.Buffer
	written chan struct{}
}

func (n *notice) Write(p []byte) (int, error) {
	defer close(n.written)
	return n.Buffer.Write(p)
}

// httpListener is a log handler that passes on the address of the HTTP listener.
type httpListener struct {
	slog.Handler
	addr chan string
}

func (h httpListener) Handle(_ context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if r.Message == "HTTP server listening" && attr.Key == "listener" {
			h.addr <- attr.Value.String()
		}
	}
	return nil
}

func TestHTTPServerFallsBackToAFreePort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, fallback := range []bool{false, true} {
		o := options{broker: standalone.DefaultConfig(1), httpAddr: taken.Addr().String(), httpFallback: fallback}
		o.broker.DataDir, o.broker.Listen = t.TempDir(), "127.0.0.1:0"
		ctx, stop := context.WithCancel(t.Context())
		stop()
		if err := run(ctx, o, io.Discard, quiet); (err == nil) != fallback {
			t.Errorf("with fallback=%v: %v", fallback, err)
		}
	}
}

func TestServeSaysReadyAndStopsWhenAsked(t *testing.T) {
	o := options{broker: standalone.DefaultConfig(1), httpAddr: "127.0.0.1:0"}
	o.broker.DataDir, o.broker.Listen = t.TempDir(), "127.0.0.1:0"
	ctx, stop := context.WithCancel(context.Background())
	out := &notice{written: make(chan struct{})}
	done := make(chan error, 1)
	listener := httpListener{quiet.Handler(), make(chan string, 1)}
	go func() { done <- run(ctx, o, out, slog.New(listener)) }()
	select {
	case <-out.written:
	case err := <-done:
		t.Fatalf("stopped before it was ready: %v", err)
	}
	addr := <-listener.addr
	if out.String() != "ready\n" {
		t.Errorf("printed %q", out.String())
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for path, want := range map[string]string{"/ready": "ready\n", "/live": "alive\n", "/metrics": "pawl_storage_syncs_total"} {
		resp, err := client.Get("http://" + addr + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK || !strings.Contains(string(body), want) {
			t.Errorf("%s: status %d, %v, body %.80q", path, resp.StatusCode, err, body)
		}
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(o.broker.DataDir, "clean")); err != nil {
		t.Errorf("no clean mark: %v", err)
	}
}

func TestASecondBrokerIsToldWhoHasTheDirectory(t *testing.T) {
	dir := t.TempDir()
	lock, err := vfs.Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	o := options{broker: standalone.DefaultConfig(1)}
	o.broker.DataDir, o.broker.Listen = dir, "127.0.0.1:0"
	if err := run(context.Background(), o, io.Discard, quiet); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("got %v", err)
	}
}

func TestClientsLeaveFilesToLogs(t *testing.T) {
	for _, c := range []struct {
		most  int
		files uint64
		want  int
	}{{10_000, 20_000, 10_000}, {10_000, 1024, 512}, {100, 1024, 100}, {10_000, 80, 24}, {10_000, 1, 1}, {10_000, math.MaxUint64, 10_000}} {
		var said bytes.Buffer
		got := limitClients(c.most, c.files, slog.New(slog.NewTextHandler(&said, nil)))
		if got != c.want || (said.Len() > 0) != (got < c.most) {
			t.Errorf("%d clients, %d files: %d may connect, want %d; said %q", c.most, c.files, got, c.want, &said)
		}
	}
}

// TestCommandLineThatMakesNoSense is what `pawl serve` says to it: one line, and
// exit status 2.
func TestCommandLineThatMakesNoSense(t *testing.T) {
	for args, want := range map[string]string{
		"--set nonsense.key=1":           "nonsense.key",
		"--set num.partition=1":          "num.partitions",
		"--advertise nowhere":            "advertise",
		"--log xml":                      "xml",
		"--config /nonexistent":          "/nonexistent",
		"--controllers 2@127.0.0.1:9093": "--peer-listen",
		"--controllers 1@:9093":          "routable host:port",
		"--controllers 1@a:1,1@b:1":      "twice",
		"--controllers 1@a:1,2@a:1":      "same address",
		"--peer-advertise 0.0.0.0:1":     "routable host:port",
		"--cluster-id a\x1bb":            "control characters",
		"surplus":                        "surplus",
	} {
		var out, errs bytes.Buffer
		a := cli.New(strings.NewReader(""), &out, &errs, func(string) string { return "" })
		root := a.Root()
		root.AddCommand(Command(a))
		code := a.Execute(context.Background(), root, append([]string{"serve", "--data-dir", t.TempDir()}, strings.Fields(args)...))
		if code != cli.ExitUsage || out.Len() > 0 || strings.Count(errs.String(), "\n") != 1 || !strings.Contains(errs.String(), want) {
			t.Errorf("%s: exit %d, stdout %q, stderr %q, want a line with %q", args, code, &out, &errs, want)
		}
	}
}
