package pawltest

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/memnet"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// Dialer connects clients to a cluster in memory, and to nothing else. Any goroutine may use it.
//
//	kgo.Dialer(dialer.DialContext)                                  // franz-go
//	config.Net.Proxy.Enable, config.Net.Proxy.Dialer = true, dialer // sarama
//	&kafka.Dialer{DialFunc: dialer.DialContext}                     // kafka-go's Reader
//	&kafka.Transport{Dial: dialer.DialContext}                      // kafka-go's Writer
type Dialer struct {
	cluster *Cluster
	client  *relay.Client
}

// Dialer returns the dialer for clients outside an Instance. The cluster must be in memory.
func (c *Cluster) Dialer() *Dialer {
	c.t.Helper()
	c.requireMemory("Dialer")
	return &Dialer{c, c.memory.testClient}
}

// Addrs returns the cluster's bootstrap servers.
func (d *Dialer) Addrs() []string { return d.cluster.Addrs() }

// Dial is DialContext without a context.
func (d *Dialer) Dial(network, addr string) (net.Conn, error) {
	return d.DialContext(context.Background(), network, addr)
}

// DialContext connects to a node. A node that is down or still starting refuses the connection.
func (d *Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	i := slices.Index(d.Addrs(), addr)
	if i < 0 {
		return nil, fmt.Errorf("pawltest: dial %s: not an address of the cluster, which has %v", addr, d.Addrs())
	}
	// A starting node would delay its first response. sarama awaits that under a mutex, which stops fake time.
	if !d.cluster.local.Nodes[i].HasStarted() || d.client.IsClosed() {
		return nil, memnet.Refused(addr)
	}
	broker, err := d.cluster.memory.clients.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	// The client gets one end of a pipe. The relay copies frames between the other end and the broker, so that
	// faults can drop chosen requests and responses.
	clientEnd, relayEnd := d.cluster.memory.clients.Pipe(broker.LocalAddr(), broker.RemoteAddr())
	return d.client.ForwardPipe(clientEnd, relayEnd, broker), nil
}
