package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/owed"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// Once all is well, a customer asks for one thing of each kind.

// customerCluster is the number of its connections.
const customerCluster = 2000

// customerHost is where customers are, behind all other clients.
func (w *World) customerHost() int { return int(w.cfg.Sessions + w.cfg.Hasty + w.cfg.Members) }

// inquire adds somebody who asks nodes how things are. Customers have the same connections.
func (w *World) inquire() {
	w.patron = w.connected(customerCluster, owed.Patience)
	if w.k.Stream("inquire").IntN(3) == 0 {
		q := &owed.Inquirer{Kernel: w.k, Cluster: w.patron, Every: time.Second, Topic: topicName, Broken: w.breach}
		w.others = append(w.others, q)
		q.Begin()
	}
}

// connected is somebody's connections at the customers' host.
func (w *World) connected(number int, patience time.Duration) *client.Cluster {
	return w.connectFrom(w.customerHost(), number, patience)
}

// connectFrom returns new connections from a client host.
func (w *World) connectFrom(host, number int, patience time.Duration) *client.Cluster {
	var hosts []simnet.Host
	for _, m := range w.machines {
		hosts = append(hosts, m.host())
	}
	return client.NewCluster(w.k, w.net, number, clientHost(host), hosts, patience, w.breach)
}

// customer returns one whose topic has a name that no other has had.
func (w *World) customer() *owed.Customer {
	w.customers++
	return &owed.Customer{
		Kernel: w.k, Cluster: w.patron, Wait: w.runUntil, Violate: w.check.Violate, Watch: w.check, Limit: healLimit,
		Topic: w.topic(fmt.Sprintf("owed.%d", w.customers), 2), Nodes: w.nodes(), Wall: w.wall(),
	}
}

// nodes is all there are.
func (w *World) nodes() (ids []metadata.NodeID) {
	for _, m := range w.machines {
		ids = append(ids, m.nodeID())
	}
	return ids
}

// asked has things be done that can be asked for. Not every run has everything: what happens at
// the end is a large part of what a run costs.
func (w *World) asked() {
	if w.over() {
		return
	}
	if spoiled := func() bool { return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.spoiled }) }; spoiled() {
		// Its disk is about to be replaced, and others lead then.
		w.runUntil(healLimit, func() bool { return !spoiled() })
		w.converged()
	}
	rng := w.k.Stream("asked")
	m := w.machines[rng.IntN(len(w.machines))]
	if c := w.controller(); c != nil && rng.IntN(2) == 0 {
		m = c // whom most depends on
	}
	if rng.IntN(2) == 0 {
		c := w.customer()
		c.Open()
		c.Deeds()
		w.reconnected(c)
		w.crowded(c)
		c.Close()
		w.customer().Touch()
		switch other := w.customer(); rng.IntN(4) {
		case 0:
			w.converged() // or replicas are spread over those who are not fenced
			other.Spread()
		case 1:
			other.Scatter()
		case 2:
			other.Revote()
		}
		if w.converged(); !w.over() {
			c.ElectAll(w.truth())
			c.Describe(w.truth())
		}
	}
	if rng.IntN(3) == 0 {
		w.without(m, rng)
	}
	if rng.IntN(4) == 0 {
		w.deserted(rng)
	}
	if rng.IntN(4) == 0 {
		w.again()
	}
}

// reconnected breaks all connections between nodes, and sees that replication goes on.
func (w *World) reconnected(c *owed.Customer) {
	for _, m := range w.machines {
		for _, id := range w.net.Open(m.host(), simnet.PeerPort) {
			w.net.Reset(id)
		}
	}
	c.Write()
	c.SeePlaced()
}

// crowded has a disk be full for a moment, and sees that whoever follows there goes on by itself: its
// leader need not do without it first.
func (w *World) crowded(c *owed.Customer) {
	if w.over() {
		return
	}
	const moment = 300 * time.Millisecond
	m := w.machines[min(1, len(w.machines)-1)] // it follows the first node, if there are replicas
	until := w.k.Now().Add(moment)
	m.wasFull = true
	m.disk.SetCapacity(m.disk.Used())
	w.troubled(moment)
	c.Wait = func(limit time.Duration, done func() bool) bool {
		return w.runUntil(limit, func() bool {
			if w.k.Now() >= until {
				m.disk.SetCapacity(-1)
			}
			return done()
		})
	}
	c.Write()
	m.disk.SetCapacity(-1)
	c.Wait = w.runUntil
	if !w.runUntil(healLimit, w.joined) && !w.over() { // what it could not save of the metadata it has to hear again
		w.stuck = m.who + " does not get over a full disk"
	}
}

// truth is what there is to say of the cluster.
func (w *World) truth() owed.Truth {
	return owed.Truth{
		Image: w.check.Newest,
		Controller: func() metadata.NodeID {
			if c := w.controller(); c != nil {
				return c.nodeID()
			}
			return metadata.NoNode
		},
		Voters: func() (list []metadata.NodeID) {
			for _, v := range w.machines[0].node.Quorum().Members() {
				if v.Voter {
					list = append(list, metadata.NodeID(v.Node))
				}
			}
			return list
		},
		Logs: func(n metadata.NodeID) (list []string) {
			w.machines[n-1].node.Table().Glances(func(g partition.Glance) {
				list = append(list, fmt.Sprintf("%s-%d %d", g.Topic, g.Log.Partition, g.View.Size()))
			})
			return list
		},
	}
}

// unshared says why the members of the group do not have everything between them, though all behave.
func (w *World) unshared() string {
	if len(w.members) == 0 || !w.faults.over || w.groupsDamaged() {
		return ""
	}
	w.wake()
	return w.unfair()
}
