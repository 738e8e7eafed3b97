package localcluster

import (
	"context"
	"fmt"
	"net"

	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/internal/sys/ports"
	"github.com/pawlbroker/pawl/workloads/chaos/peerproxy"
)

// Platform is the network and the disks of a cluster.
type Platform interface {
	// AddNode allocates the addresses of the next node.
	AddNode(id int) (Addrs, error)
	// Configure makes a broker use the network and the disk of a node.
	Configure(cfg *standalone.Config, id int)
	// Dial connects to a client listener. No fault affects the connection.
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
	// Partition separates these nodes from the others, replacing any earlier partition.
	Partition(ids ...int)
	// PowerOff lets the disk of a stopped node lose data that was not synced.
	PowerOff(id int)
	// Close is called once the nodes have stopped.
	Close()
}

// Addrs are the addresses of a node.
type Addrs struct {
	Client string
	Peer   string // of its peer listener
	Voter  string // at which other nodes reach the peer listener
}

// Loopback returns a platform of loopback ports and of directories below dir.
func Loopback(dir string) Platform { return &loopback{Network: peerproxy.New(), dir: dir} }

type loopback struct {
	*peerproxy.Network
	dir          string
	reservations ports.Reservations
}

func (l *loopback) AddNode(id int) (Addrs, error) {
	reserved, err := l.reservations.ReserveAddresses(3)
	if err != nil {
		return Addrs{}, err
	}
	addrs := Addrs{Client: reserved[0], Peer: reserved[1], Voter: reserved[2]}
	return addrs, l.Proxy(id, addrs.Voter, addrs.Peer)
}

// Configure bypasses log.dirs, which would split a test's name in the path at any comma.
func (l *loopback) Configure(cfg *standalone.Config, id int) {
	cfg.DataDir = fmt.Sprintf("%s/%d", l.dir, id)
}

func (*loopback) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// PowerOff loses nothing, which is one of the outcomes of a power failure.
func (*loopback) PowerOff(int) {}

func (l *loopback) Close() {
	l.Network.Close()
	l.reservations.Release()
}
