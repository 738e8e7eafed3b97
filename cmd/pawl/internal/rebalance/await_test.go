package rebalance

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

func TestAwaitSaysOnceWhatBlocksMovesWithoutATerminal(t *testing.T) {
	var stderr strings.Builder
	app := cli.New(strings.NewReader(""), io.Discard, &stderr, func(string) string { return "" })
	moves := []wire.BalanceMove{
		{Topic: "a"}, {Topic: "b", Blocked: "disk full on node 3"}, {Topic: "c", Blocked: "disk full on node 3"}, {Topic: "d", Blocked: "node 2 is down"},
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	polls := 0
	err := awaitMoves(ctx, app, "", moves, func() (wire.BalancePlan, error) {
		if polls++; polls > 2 {
			interrupt()
		}
		return wire.BalancePlan{Moves: moves}, ctx.Err()
	})
	lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
	if !errors.Is(err, context.Canceled) || len(lines) != 2 ||
		!strings.Contains(lines[0], "b/0 is blocked: disk full on node 3") || !strings.Contains(lines[1], "d/0 is blocked: node 2 is down") {
		t.Errorf("%v, after %q", err, lines)
	}
}
