package pawltest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"

	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/memnet"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest/internal/memdisk"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// A node's client and peer ports are these bases plus its id. No real service is assigned those ports, so a client
// that dials without the cluster's Dialer fails instead of finding a real broker.
const clientPortBase, peerPortBase = 230, 333

// memory is the network and the disks of a cluster in memory. It implements localcluster.Platform.
type memory struct {
	network    *memnet.Network
	machines   []machine     // by node id - 1
	clients    *memnet.Host  // of everything but the nodes
	relay      *relay.Relay  // between the application and the nodes
	testClient *relay.Client // of Cluster.Dialer
	diskRand   *rand.Rand    // selects what a power failure loses
}

type machine struct {
	host *memnet.Host
	disk *memdisk.Disk
}

func newMemory(seed uint64) *memory {
	// diskStream is the second half of the generator's seed. Fault schedules use 0, 1 and so on.
	const diskStream = 1 << 63
	m := &memory{network: memnet.New(), relay: relay.New(), diskRand: rand.New(rand.NewPCG(seed, diskStream))}
	m.clients, m.testClient = m.network.NewHost(), m.relay.NewClient("test")
	return m
}

func (m *memory) AddNode(id int) (localcluster.Addrs, error) {
	m.machines = append(m.machines, machine{m.network.NewHost(), memdisk.New()})
	peer := fmt.Sprint("127.0.0.1:", peerPortBase+id)
	return localcluster.Addrs{Client: fmt.Sprint("127.0.0.1:", clientPortBase+id), Peer: peer, Voter: peer}, nil
}

func (m *memory) Configure(cfg *standalone.Config, id int) {
	cfg.DataDir = fmt.Sprint("/memory/", id)
	machine := m.machines[id-1]
	cfg.Machine = &standalone.Machine{Listen: machine.host.Listen, Dial: machine.host.Dial, Disk: machine.disk}
	// Small journal files save memory, and zeroing them ahead only speeds up the syncs of a real disk.
	cfg.Storage.JournalFileBytes, cfg.Storage.JournalGrowBytes = 1<<20, 0
}

func (m *memory) Partition(ids ...int) {
	var side, others []*memnet.Host
	for i, machine := range m.machines {
		if slices.Contains(ids, i+1) {
			side = append(side, machine.host)
		} else {
			others = append(others, machine.host)
		}
	}
	m.network.Partition(side, others)
}

func (m *memory) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return m.clients.Dial(ctx, network, addr)
}

func (m *memory) PowerOff(id int) { m.machines[id-1].disk.PowerOff(m.diskRand) }

// Close closes the remaining connections, once the nodes and the application's instances have stopped.
func (m *memory) Close() {
	m.clients.Close()
	m.relay.Close()
	// The zstd codecs of the broker and the clients, and sarama's producer, keep channels in a global
	// sync.Pool. A channel that was made in this test's synctest bubble crashes a later test that uses it. Two
	// garbage collections empty every pool.
	runtime.GC()
	runtime.GC()
}

// requireMemory fails the test unless the cluster is in memory.
func (c *Cluster) requireMemory(method string) {
	c.t.Helper()
	if c.memory == nil {
		c.t.Fatalf("pawltest: %s needs a cluster in memory; use pawltest.Simulate or the option pawltest.InMemory", method)
	}
}

// PowerOff stops the node like a power failure: it is killed, and its disk loses some or all of what was not
// synced. Restart starts it again. The cluster must be in memory.
func (n *Node) PowerOff() {
	c := n.cluster
	c.t.Helper()
	c.requireMemory("PowerOff")
	c.check(n.local.PowerOff())
}
