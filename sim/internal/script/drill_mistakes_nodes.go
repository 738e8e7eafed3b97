package script

// This file has the mistakes with data directories.

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

// restoreOldCopies puts a cold backup on some nodes, but not in the store. The restored nodes may run for a while
// without the others, and producers may return before the operator has looked at health.
func restoreOldCopies(d *drill, count int) {
	disks := d.coldCopy()
	d.produce()
	d.rollBack(disks, count)
}

func (d *drill) rollBack(disks []simdisk.Contents, count int) {
	machines := d.shuffledMachines()
	restored := machines[:count]
	d.restoreDisks(disks, restored)
	if count > len(machines)/2 && d.oneIn(2) {
		d.note("the restored nodes start first")
		d.start(restored...)
		d.produce()
	}
	d.start(machines...)
	if d.oneIn(2) {
		d.note("producers return early")
		d.produce()
	}
}

// restoreDisks stops all nodes, and replaces the files of some.
func (d *drill) restoreDisks(disks []simdisk.Contents, machines []*cluster.Machine) {
	order := d.shuffledMachines()
	if d.oneIn(2) { // the last to stop is the first to be elected
		order = append(slices.DeleteFunc(order, func(m *cluster.Machine) bool { return m == machines[0] }), machines[0])
	}
	d.stopOrKill(order...)
	d.destroy(func() {
		for _, m := range machines {
			d.note("a disk is restored", m.Name)
			m.ReplaceFiles(0, disks[m.Index])
		}
	})
}

// recoverFromStaleNode runs pawl recover quorum on a node that has missed records, and perhaps a topic and a
// reassignment. One of the other nodes may rejoin with its newer directory.
func recoverFromStaleNode(d *drill) {
	machines := d.shuffledMachines()
	survivor, others := machines[0], machines[1:]
	d.stopOrKill(survivor)
	d.RunFor(2 * sessionTimeout)
	if d.oneIn(2) {
		d.note("the node misses a topic and a reassignment")
		d.addTopic(fmt.Sprint("late-", len(d.topics)), 2, map[string]string{})
		replicas := []int{others[0].Index, others[1].Index}
		d.command(anyNode, kafka.ReassignRequest(history.Partition{Topic: plain}, replicas, retryFor))
	}
	d.produce()
	d.recoverQuorum(survivor, others[:1+d.rng.IntN(2)])
}

// recoverQuorum follows the manual. A node that is neither the survivor nor emptied rejoins when it is told to.
func (d *drill) recoverQuorum(survivor *cluster.Machine, emptied []*cluster.Machine) {
	d.stopOrKill(d.Machines...)
	d.empty(emptied...)
	d.note("pawl recover quorum runs", survivor.Name)
	if !d.Ended() {
		survivor.RecoverQuorum(d.rng, nil)
	}
	d.start(d.Machines...)
}

func (d *drill) empty(machines ...*cluster.Machine) {
	d.destroy(func() {
		for _, m := range machines {
			d.note("a disk is emptied", m.Name)
			m.ReplaceAllDisks()
		}
	})
}

// startClone starts a cold backup on other machines, with the original's stores.
func startClone(d *drill) {
	disks := d.coldCopy()
	if d.oneIn(2) {
		d.produce()
	}
	d.RunFor(tailAge)
	d.backUp()
	original := d.newestBackup()
	d.elsewhere(d.Config.Nodes, d.store, func(clone *site) {
		for _, m := range clone.Machines {
			m.ReplaceFiles(0, disks[m.Index])
		}
		clone.start(clone.Machines...)
		if d.oneIn(2) {
			d.note("the clone has producers")
			d.write(clone, &drillTopic{name: tiered})
		}
		if d.oneIn(2) {
			d.note("the clone expires its records")
			clone.expire(tiered)
		}
		clone.RunFor(noticeTime)
		if clone.createBackup(d.backups) == nil {
			d.note("the clone runs the backup schedule")
		}
	})
	d.checkKept(original)
}

func (d *drill) stopOrKill(machines ...*cluster.Machine) {
	if d.rng.IntN(3) > 0 {
		d.stop(machines...)
		return
	}
	d.note("nodes are killed", len(machines))
	cluster.HoldDown(machines...)
}
