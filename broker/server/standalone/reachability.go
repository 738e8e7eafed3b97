package standalone

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/wire"
)

// addressCheckTimeout limits the check of the advertised addresses, and the lookup of the
// hosts in per-IP connection limits.
const addressCheckTimeout = 3 * time.Second

// checkReachability connects to the addresses advertised to "clients" and "peers", and logs a warning for
// each that fails. Success from this host proves little, but the check finds most mistakes: a name that does
// not resolve, a wrong port, or a loopback address in a cluster of several hosts.
func checkReachability(ctx context.Context, log *slog.Logger, advertised map[string]string, controllers []wire.Peer) {
	if isPod := strings.Contains(advertised["peers"], ".svc"); isPod {
		select {
		case <-time.After(time.Minute): // until then, DNS may have the address of the previous pod
		case <-ctx.Done():
		}
	}
	limited, cancel := context.WithTimeout(ctx, addressCheckTimeout)
	defer cancel()
	for _, listener := range []string{"clients", "peers"} {
		addr, ok := advertised[listener]
		if !ok {
			continue
		}
		if err := probeAddress(limited, addr, controllers); err != nil && ctx.Err() == nil {
			log.Warn("advertised address may be unreachable",
				slog.String("listener", listener), slog.String("address", addr), slog.Any("err", err))
		}
	}
}

func probeAddress(ctx context.Context, addr string, controllers []wire.Peer) error {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("cannot connect from this host: %w", err)
	}
	defer conn.Close()
	if !conn.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
		return nil
	}
	for _, p := range controllers {
		if !isLoopbackHost(ctx, p.Host) {
			return fmt.Errorf("it is a loopback address, but the controller at %s is on another host",
				net.JoinHostPort(p.Host, strconv.Itoa(int(p.Port))))
		}
	}
	return nil
}

// isLoopbackHost reports whether host resolves to a loopback address. It also reports true for
// a host that does not resolve yet, to avoid a false warning.
func isLoopbackHost(ctx context.Context, host string) bool {
	addrs, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil || len(addrs) == 0 {
		return true
	}
	for _, a := range addrs {
		if a.IP.IsLoopback() {
			return true
		}
	}
	return false
}
