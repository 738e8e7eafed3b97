package drill

// This file has the mistakes with the store of tiered topics.

import (
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/internal/remotelog"
)

// unmountStore leaves the nodes with the empty mount point for a while. What they write there is hidden afterwards.
func unmountStore(d *drill) {
	mountPoint := d.newStore()
	d.Objects = mountPoint
	d.produce()
	if d.sometimes() {
		d.restart()
		d.produce()
	}
	d.Objects = d.store
	// Before its first object, a cluster that restarts takes any empty store for its own.
	if !hasKey(d.store, remotelog.Prefix) && hasKey(mountPoint, objstore.OwnerPrefix) {
		d.moveObjects(mountPoint)
	}
}

// moveObjects follows the manual's steps for a change of stores.
func (d *drill) moveObjects(from *simstore.Store) {
	d.note("the objects are moved to the store")
	d.stop(d.Machines...)
	for _, key := range from.Keys() {
		data, _ := from.Peek(key)
		d.store.Set(key, data)
	}
	d.start(d.Machines...)
}

func hasKey(store *simstore.Store, prefix string) bool {
	return slices.ContainsFunc(store.Keys(), func(key string) bool { return strings.HasPrefix(key, prefix) })
}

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
	if d.sometimes() {
		d.RunFor(noticeTime)
	}
	d.dropLocalCopies()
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
	if d.sometimes() {
		d.restart()
	}
}

func (d *drill) restart() {
	d.note("all nodes restart")
	d.stopOrKill(d.shuffledMachines()...)
	d.start(d.Machines...)
}
