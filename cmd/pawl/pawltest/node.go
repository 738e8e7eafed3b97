package pawltest

import (
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// Node is one broker. It keeps its address and data across restarts.
type Node struct {
	cluster *Cluster
	local   *localcluster.Node
}

// ID returns the broker id. Ids start at 1.
func (n *Node) ID() int32 { return int32(n.local.ID) }

// Addr returns the client listener as host:port.
func (n *Node) Addr() string { return n.local.Addr }

// Kill stops the node like SIGKILL: connections close, pending requests get no
// response and leadership is not handed over. It does nothing if the node is down.
func (n *Node) Kill() { n.cluster.check(n.local.Kill()) }

// Stop shuts the node down like SIGTERM, handing over leadership first. It does nothing
// if the node is down.
func (n *Node) Stop() { n.cluster.check(n.local.Stop()) }

// Restart starts the node again, after killing it if it is running. It waits until the
// node serves clients, unless other faults leave it without a quorum.
func (n *Node) Restart() {
	n.cluster.t.Helper()
	n.cluster.must(n.local.Restart())
}

// Pause freezes the node like SIGSTOP: it accepts connections but responds to nothing.
// It does nothing if the node is down or paused.
func (n *Node) Pause() { n.local.Pause() }

// Resume continues the node if it is paused.
func (n *Node) Resume() { n.local.Resume() }
