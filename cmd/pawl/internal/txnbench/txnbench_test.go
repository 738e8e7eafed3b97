package txnbench

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestClientThatWasClosedByATimeoutReportsTheTimeout(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	closed := func(context.Context, ...kgo.Opt) (*kgo.Client, error) { return nil, kgo.ErrClientClosed }
	if _, err := Run(ctx, Config{Connect: closed, Producers: 1}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
