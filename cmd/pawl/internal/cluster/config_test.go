package cluster

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/broker/server/tcp"
)

func TestLimitOfOneConnectionCanBeUndone(t *testing.T) {
	const limit = "listener.name.plaintext.max.connections"
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listen = t.TempDir(), "127.0.0.1:0"
	b, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Shutdown()
	<-b.Ready()
	p := pawl{t: t, brokers: b.Addr()}
	hasClients := func(s tcp.ListenerStats) bool { return s.Name == "PLAINTEXT" && s.Open > 0 }
	// configure runs the command, and waits until its limit applies and its connections have closed.
	configure := func(flags string, wantLimited bool) {
		p.ok(strings.Fields("config " + flags)...)
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			got, _ := b.Security().Listeners[0].Limits()
			if (got == 1) == wantLimited && !slices.ContainsFunc(b.ListenerStats(), hasClients) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("after %s the limit is %d: %+v", flags, got, b.ListenerStats())
			}
		}
	}
	for _, c := range []struct{ scope, undo string }{{"", "--delete " + limit}, {"", "--set " + limit + "=50"}, {"--node 1 ", "--delete " + limit}} {
		configure(c.scope+"--set "+limit+"=1", true)
		configure(c.scope+c.undo, false)
	}
}
