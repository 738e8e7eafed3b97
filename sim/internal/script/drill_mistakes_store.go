package script

// This file has the mistakes with the store of tiered topics.

import (
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// expireObjects deletes objects, as a lifecycle rule does. Their segments may still be on disk. No check can exclude
// that an object vanishes just before its segment is deleted, so the local retention is off at that moment.
func expireObjects(d *drill) {
	d.configure(tiered, map[string]string{"local.retention.bytes": "-2", "local.retention.ms": "-2"})
	d.produce()
	d.destroy(func() {
		for _, key := range d.someObjects() {
			d.note("an object is deleted", key)
			d.store.Set(key, nil)
		}
	})
	if d.oneIn(2) {
		d.RunFor(noticeTime)
	}
	d.dropLocalCopies()
}

// expireObjectsOfAbsentFollower leaves the last copies of some records to a follower, which returns while the store is down.
// Its leader's log then starts within its own, or after it.
func expireObjectsOfAbsentFollower(d *drill) {
	d.configure(tiered, map[string]string{"local.retention.bytes": "-2", "local.retention.ms": "-2"})
	d.produce()
	follower := d.shuffledMachines()[0]
	if d.hasOpenTransaction(follower) { // a known limit, after an unclean election
		return
	}
	d.stop(follower)
	for range d.rng.IntN(3) {
		d.produce()
	}
	d.configure(tiered, map[string]string{"local.retention.bytes": "0"})
	d.RunFor(noticeTime)
	d.destroy(func() {
		for _, key := range d.someObjects() {
			d.store.Set(key, nil)
		}
	})
	d.store.Faults.OutageUntil = time.Duration(d.Kernel.Now()) + startLimit
	d.store.Faults.OutageErr = pick(d.rng, nil, objstore.ErrUnavailable)
	d.start(follower)
	// The nodes back off from a failing store, so the follower's uploads begin a little later.
	d.RunFor(d.store.Faults.OutageUntil - time.Duration(d.Kernel.Now()) + noticeTime)
}

// hasOpenTransaction reports whether a node's replica of the tiered topic has one.
func (d *drill) hasOpenTransaction(m *cluster.Machine) (isOpen bool) {
	if m.Serving() {
		m.Node.Table().Summaries(func(s partition.Summary) { isOpen = isOpen || s.Topic == tiered && s.LastStable < s.HighWatermark })
	}
	return isOpen
}

// archiveObjects moves objects to a storage class that cannot be read.
func archiveObjects(d *drill) {
	for _, key := range d.someObjects() {
		d.store.Archived[key] = true
	}
	d.dropLocalCopies()
}

// someObjects draws a third of the objects of tiered topics, or all of them.
func (d *drill) someObjects() (keys []string) {
	oneIn := pick(d.rng, 1, 3, 3)
	for _, key := range d.store.Keys() {
		if strings.HasPrefix(key, remotelog.Prefix) && d.rng.IntN(oneIn) == 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

// dropLocalCopies lowers the local retention, and may empty the caches.
func (d *drill) dropLocalCopies() {
	d.configure(tiered, map[string]string{"local.retention.bytes": "0"})
	if d.oneIn(2) {
		d.restart()
	}
}

func (d *drill) restart() {
	d.note("all nodes restart")
	d.stopOrKill(d.shuffledMachines()...)
	d.start(d.Machines...)
}
