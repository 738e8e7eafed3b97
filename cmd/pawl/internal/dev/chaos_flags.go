package dev

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/workloads/chaos/peerproxy"
)

// proxiedPortOffset is the offset from a node's client port to its real peer listener while a proxy, which
// injects network partitions, holds the usual peer port. The advertised addresses stay the same, so a data
// directory works with and without --chaos.
const proxiedPortOffset = 150

type chaosFlags struct {
	flags    *pflag.FlagSet
	enabled  bool
	seed     uint64
	interval time.Duration
}

func (f *chaosFlags) register(flags *pflag.FlagSet) {
	f.flags = flags
	flags.BoolVar(&f.enabled, "chaos", false, "repeatedly kill, stop, pause or partition one node, then restore it")
	flags.Uint64Var(&f.seed, "seed", 0, "seed of the --chaos schedule (default random)")
	flags.DurationVar(&f.interval, "chaos-interval", 5*time.Second, "mean duration of a fault, and of the time between faults")
}

// attach adds chaos to a cluster that has not started, if the flags ask for it.
func (f *chaosFlags) attach(c *cluster, network *peerproxy.Network) error {
	switch {
	case !f.enabled && (f.flags.Changed("seed") || f.flags.Changed("chaos-interval")):
		return cli.Usage("--seed and --chaos-interval need --chaos")
	case !f.enabled:
		return nil
	case f.interval < 100*time.Millisecond || f.interval > 24*time.Hour:
		return cli.Usage("--chaos-interval %v: want 100ms to 24h", f.interval)
	case !f.flags.Changed("seed"):
		f.seed = uint64(rand.Uint32())
	}
	kinds := []faultKind{killFault, stopFault}
	if pauseSignal != nil { // nil on platforms without SIGSTOP
		kinds = append(kinds, pauseFault)
	}
	if len(c.nodes) > 1 && c.security == nil { // the proxies cannot read a handshake inside TLS
		kinds = append(kinds, partitionFault)
		if err := proxyPeers(c.nodes, network); err != nil {
			return err
		}
	}
	c.log.printf("chaos: faults %v; repeat this schedule with --seed %d", kinds, f.seed)
	c.chaos = chaos{schedule: newSchedule(f.seed, len(c.nodes), f.interval, kinds), network: network}
	return nil
}

// proxyPeers starts a proxy on each node's advertised peer address, and records in nodes the address at
// which the node itself must listen instead.
func proxyPeers(nodes []node, network *peerproxy.Network) error {
	for i := range nodes {
		n := &nodes[i]
		host, portText, _ := net.SplitHostPort(n.Listen) // planNodes has checked it
		port, _ := strconv.Atoi(portText)
		n.proxyTarget = net.JoinHostPort(host, strconv.Itoa(port+proxiedPortOffset))
		if err := network.Proxy(n.ID, n.Peers, n.proxyTarget); err != nil {
			return fmt.Errorf("node %d: %w", n.ID, err)
		}
	}
	return nil
}
