package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/wire"
)

const overridesKey = "max.connections.per.ip.overrides"

// connectionLimits reads the connection limits, which may change while the node runs.
type connectionLimits struct {
	node   *observedNode // provides the latest metadata, which has the dynamic settings
	static metadata.BrokerConfig
	log    *slog.Logger
	// initial is max.connections at startup, and ceiling the most that the descriptors allow.
	initial, ceiling int
	lastWarnedValue  atomic.Int64 // the last max.connections that exceeded the ceiling

	mu            sync.Mutex
	overridesText string         // the latest value of overridesKey
	overrides     map[string]int // overridesText resolved to a limit for each IP address
	quotas        metadata.QuotaSet
	rates         map[netip.Addr]int // those of quotas that are by IP address; the zero address has the default
}

func (l *connectionLimits) image() metadata.Image {
	_, image, _ := l.node.snapshot()
	return image
}

// maxConnections returns max.connections: this broker's or the cluster's dynamic value, capped by the available file
// descriptors, or else the value at startup.
func (l *connectionLimits) maxConnections() int {
	_, image, _ := l.node.snapshot()
	for _, node := range [...]metadata.NodeID{l.node.self, metadata.EveryBroker} {
		if value, ok := image.BrokerConfig(node, "max.connections"); ok {
			n, _ := strconv.Atoi(strings.TrimSpace(value)) // the controller has validated it
			if n > l.ceiling {
				if previous := l.lastWarnedValue.Swap(int64(n)); previous != int64(n) {
					l.log.Warn("max.connections exceeds the free file descriptors; raise ulimit -n and restart to allow more",
						slog.Int("clients", l.ceiling), slog.Int("max_connections", n))
				}
			}
			return min(n, l.ceiling)
		}
	}
	return l.initial
}

// forAddress returns the connection limit of an IP address and the limit on new connections per second. It may wait
// for DNS if the overrides have changed.
func (l *connectionLimits) forAddress(address string) (perAddress, perSecond int) {
	_, image, _ := l.node.snapshot()
	cfg := l.static.WithDynamic(image, l.node.self) // with the dynamic settings applied
	l.mu.Lock()
	defer l.mu.Unlock()
	if text := cfg.Text(overridesKey); text != l.overridesText {
		overrides, err := parseOverrides(text)
		l.overridesText = text
		l.overrides = overrides
		if err != nil {
			l.log.Error("ignoring a connection limit", slog.Any("err", err))
		}
	}
	perAddress, ok := l.overrides[address]
	if !ok {
		perAddress = int(cfg.Int("max.connections.per.ip"))
	}
	// A limit of 0 without overrides would lock out every client. An older release, which ignored these
	// settings, may have stored that combination, so treat it as no limit.
	if cfg.CheckConnectionLimits() != nil {
		perAddress = math.MaxInt
	}
	// As in Kafka, a connection is delayed by a second at most, so a rate of 0 counts as 1.
	return perAddress, max(int(cfg.Int("max.connection.creation.rate")), 1)
}

// addressRate returns the connection_creation_rate of an IP address, or 0 if it has none.
func (l *connectionLimits) addressRate(address string) int {
	canonical := func(text string) netip.Addr {
		addr, _ := netip.ParseAddr(text) // the default entity has no name, and so gets the zero address
		return addr.Unmap().WithZone("")
	}
	_, image, _ := l.node.snapshot()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.quotas != image.Quotas() {
		l.quotas, l.rates = image.Quotas(), map[netip.Addr]int{}
		for q := range l.quotas.All() {
			if q.Entity.IP.Present {
				l.rates[canonical(q.Entity.IP.Name)] = int(q.Millionths() / 1e6)
			}
		}
	}
	return cmp.Or(l.rates[canonical(address)], l.rates[netip.Addr{}])
}

// IsAddressBlocked reports whether the connection limit of an IP address is zero.
func (b *Broker) IsAddressBlocked(address string) bool {
	perAddress, _ := b.limits.forAddress(address)
	return perAddress == 0
}

// reportConnections adds the client connections and their limits to r. A limit that is reached is a problem once the
// node has rejected a connection.
func (b *Broker) reportConnections(r *health.HostReport) {
	total, busiest, fromBusiest := b.server.Clients()
	nextStep := fmt.Sprintf("look for a leak at %s, which has %d connections, or raise max.connections",
		busiest, fromBusiest)
	add := func(name string, open int64, limit int, rejected int64) {
		r.Limits = append(r.Limits, health.Limit{Name: name, Used: open, Max: int64(limit), NextStep: nextStep})
		if open >= int64(limit) && rejected > 0 {
			r.Problems = append(r.Problems, health.Problem{
				Kind: health.RequestsFailing, Text: "new connections are rejected", AffectsClients: true,
				Cause: fmt.Sprintf("the %s have reached max.connections=%d", name, limit), NextStep: nextStep,
			})
		}
	}
	var rejected int64
	for _, stats := range b.ListenerStats() {
		if stats.Name == security.PeerLabel || stats.Name == wire.InternalListener {
			continue
		}
		r.Connections += stats.Open
		rejected += stats.Rejected
		for _, l := range *b.listeners {
			if limit, _ := l.Security.Limits(); l.Security.Name == stats.Name && limit > 0 {
				add("connections of listener "+stats.Name, stats.Open, limit, stats.Rejected)
			}
		}
	}
	add("client connections", int64(total), b.limits.maxConnections(), rejected)
}

// parseOverrides resolves a list of host:count that package metadata has validated. If some hosts do not
// resolve, it returns an error together with the limits of the others.
func parseOverrides(text string) (byAddress map[string]int, lookupErr error) {
	ctx, cancel := context.WithTimeout(context.Background(), addressCheckTimeout)
	defer cancel()
	byAddress = map[string]int{}
	for item := range strings.SplitSeq(text, ",") {
		colon := strings.LastIndexByte(item, ':')
		if colon < 0 {
			continue
		}
		addrs, err := net.DefaultResolver.LookupIPAddr(ctx, strings.Trim(item[:colon], " \t[]"))
		if err != nil {
			lookupErr = errors.Join(lookupErr, fmt.Errorf("%s: %w", overridesKey, err))
		}
		for _, addr := range addrs {
			byAddress[addr.IP.String()], _ = strconv.Atoi(strings.TrimSpace(item[colon+1:]))
		}
	}
	return byAddress, lookupErr
}
