package pawltest

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"

	"github.com/pawlbroker/pawl/broker/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest/internal/memdisk"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest/internal/memnet"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest/internal/relay"
)

// A node's client and peer ports are these bases plus its id. No real service is assigned those ports, so a client
// that dials without the cluster's Dialer fails instead of finding a real broker.
const clientPortBase, peerPortBase = 230, 333

// memory is the network and the disks of a cluster in memory. It implements peerNetwork.
type memory struct {
	network  *memnet.Network
	machines []machine    // by node id - 1
	clients  *memnet.Host // of Cluster.Dialer
	control  *memnet.Host // of the cluster's own requests, which no fault affects
	relay    relay.Relay  // forwards, or loses, the frames between the application and the nodes
	diskRand *rand.Rand   // selects what a power failure loses
}

type machine struct {
	host *memnet.Host
	disk *memdisk.Disk
}

func newMemory(seed uint64) *memory {
	// diskStream is the second half of the generator's seed. Fault schedules use 0, 1 and so on.
	const diskStream = 1 << 63
	network := memnet.New()
	return &memory{network: network, clients: network.NewHost(), control: network.NewHost(), diskRand: rand.New(rand.NewPCG(seed, diskStream))}
}

// addMachine adds the machine of the next node, and returns its addresses.
func (m *memory) addMachine() (client, peer string) {
	m.machines = append(m.machines, machine{m.network.NewHost(), memdisk.New()})
	id := len(m.machines)
	return fmt.Sprint("127.0.0.1:", clientPortBase+id), fmt.Sprint("127.0.0.1:", peerPortBase+id)
}

// configure makes a broker run on the machine of a node.
func (m *memory) configure(cfg *standalone.Config, id int) {
	machine := m.machines[id-1]
	cfg.Machine = &standalone.Machine{Listen: machine.host.Listen, Dial: machine.host.Dial, Disk: machine.disk}
	// Small journal files save memory, and zeroing them ahead only speeds up the syncs of a real disk.
	cfg.Storage.JournalFileBytes, cfg.Storage.JournalGrowBytes = 1<<20, 0
}

// Partition separates the nodes with these ids from the others.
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

// Heal ends a partition.
func (m *memory) Heal() { m.Partition() }

// Close closes the remaining connections, once the nodes and the application's instances have stopped.
func (m *memory) Close() {
	m.clients.Close()
	m.control.Close()
	m.relay.Wait()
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
	n.Kill()
	c.memory.machines[n.id-1].disk.PowerOff(c.memory.diskRand)
}
