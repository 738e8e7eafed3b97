package serve

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

func TestBrokerStartsWithBlockedLogAndFlushesItAtExit(t *testing.T) {
	stdout, out := io.Pipe()
	stderr, log := io.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	cmd := Command(&cli.App{Console: cli.Console{Out: out, Err: log}})
	cmd.SetArgs([]string{"--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http="})
	go func() {
		err := cmd.ExecuteContext(ctx)
		out.CloseWithError(err)
		log.CloseWithError(err)
	}()
	if line, err := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		t.Fatalf("got %q, %v", line, err)
	}
	stop()
	if text, err := io.ReadAll(stderr); err != nil || !strings.Contains(string(text), "msg=starting") || !strings.Contains(string(text), "clean=true") {
		t.Errorf("%v; log:\n%s", err, text)
	}
}
