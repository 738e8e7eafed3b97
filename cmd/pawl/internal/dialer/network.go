package dialer

import (
	"context"
	"net"
)

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

type networkKey struct{}

// WithNetwork returns a context under which a command connects with dial, so that it can reach nodes in memory.
func WithNetwork(ctx context.Context, dial DialFunc) context.Context {
	return context.WithValue(ctx, networkKey{}, dial)
}

// Network returns the function of WithNetwork, or else that of the operating system.
func Network(ctx context.Context) DialFunc {
	if dial, ok := ctx.Value(networkKey{}).(DialFunc); ok {
		return dial
	}
	return new(net.Dialer).DialContext
}
