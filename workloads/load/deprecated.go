package load

import (
	"context"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ErrBadResponse.
var ErrAnswer = ErrBadResponse

// Deprecated: Use ProduceFirstRecord.
func First(ctx context.Context, addr, topic string) error {
	return ProduceFirstRecord(ctx, addr, topic)
}

// Deprecated: Use CountLeaders.
func Led(ctx context.Context, addr string) (Leaders, error) { return CountLeaders(ctx, addr) }

// Deprecated: Use AwaitBrokers.
func Reach(ctx context.Context, addr string, brokers int) error {
	return AwaitBrokers(ctx, addr, brokers)
}
