package standalone

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// controllerAddrs returns the configured addresses of the controllers.
func (c *Cluster) controllerAddrs() []string {
	addrs := append([]string(nil), c.BootstrapServers...)
	for _, p := range c.Controllers {
		addrs = append(addrs, joinAddress(p.Host, p.Port))
	}
	return addrs
}

// detectPlaintextControllers decides whether a broker with a secure inter-broker listener
// and a plaintext controller listener uses plaintext with its controllers. Controllers that
// are also brokers accept only secure connections, and the configuration does not say which
// kind they are. So it waits for a controller, and tries the secure protocol first.
func (c *Config) detectPlaintextControllers(ctx context.Context, log *slog.Logger) error {
	addrs, quiet := c.Cluster.controllerAddrs(), slog.New(slog.DiscardHandler)
	if c.Node.Role != metadata.BrokerRole || len(addrs) == 0 {
		return nil
	}
	secure, err := c.loadSecurity(scramStore{}, quiet)
	if err != nil || !secure.Peer.MayHavePlaintextControllers() {
		return err
	}
	plaintext, err := c.loadSecurity(scramStore{}, quiet)
	if err != nil {
		return err
	}
	plaintext.Peer.UsePlaintextWith(addrs)
	var anySecure atomic.Bool
	either := func(ctx context.Context, addr string) (*wire.PeerHello, error) {
		hello, secureErr := probe(ctx, addr, secure.Peer)
		if secureErr == nil {
			anySecure.Store(true)
			return hello, nil
		}
		if hello, err := probe(ctx, addr, plaintext.Peer); err == nil {
			return hello, nil
		}
		return nil, secureErr
	}
	for range probeRounds(ctx, addrs, either, log) {
		if c.plaintextControllers = !anySecure.Load(); c.plaintextControllers {
			log.Warn("the controller listener is PLAINTEXT, so the controllers' hosts are trusted as peers without authentication",
				slog.String("controllers", strings.Join(addrs, ",")))
		}
		return nil
	}
	return ctx.Err()
}
