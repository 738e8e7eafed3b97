package replication

import (
	"errors"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// repairDone checks the result of a job that repairs a log. A repair restores corrupt bytes and
// must not change the log's records, so afterwards the files must match the replica's unchanged
// model. A job may report corruption only if an injected fault explains it.
func (c *Checker) repairDone(n *node, r job.Result) {
	switch j := r.Job.(type) {
	case job.Inspect, job.ReadCopy:
		if errors.As(r.Err, new(*storage.DamageError)) && !c.Rotten && !n.altered && !c.Dropped && !c.ReadErrors && !n.anyUnsynced() { // a failed sync may drop pages
			c.Violate("no spurious corruption", "node %d: %v: %v", n.id, j, r.Err)
		}
	case job.Patch:
		// The job has overwritten corrupt bytes in place with those of another replica.
		if r.Err == nil && r.Repair.CopiedBytes > 0 {
			c.compareFiles(n, j.Log, r.View, checkRepair)
		}
	case job.SwapRewrite:
		if r.Err == nil {
			c.swapped(n, j.Log, r.View)
			c.compareFiles(n, j.Log, r.View, checkRepair)
		}
	}
}

const checkRepair = "a repair restores the original batches"

func (n *node) anyUnsynced() bool {
	return slices.ContainsFunc(n.dirs[:n.usedDirs], func(d dirState) bool { return d.unsynced })
}

// compareFiles compares the valid batches in a log's files with those that were appended to it, and
// reports a difference under the name check. Logs that may be compacted are left to audit. It also skips
// a log that the model may not describe, because a truncation is pending or its files were altered.
func (c *Checker) compareFiles(n *node, id storage.LogID, view storage.View, check string) {
	l := n.replica(id)
	if c.model(id) != nil || len(l.truncations) > 0 || l.unknown {
		return
	}
	for _, name := range view.Files() {
		for data := c.readFile(n, id, name); ; {
			b, rest, err := record.Cut(data)
			if err != nil {
				break // other damage may remain
			}
			data = rest
			entries := l.log.entries
			i := sort.Search(len(entries), func(i int) bool { return entries[i].base >= b.BaseOffset() })
			// A batch is wrong if the model has a batch at its offset, it is not below the log start, and
			// it equals none of the model's batches. Any of them may match, because no CRC covers the
			// base offset: a batch with a corrupt one equals the entry at its true offset.
			same := func(e entry) bool { return e.id == identify(b, e.base) }
			if i < len(entries) && entries[i].base == b.BaseOffset() && b.BaseOffset() >= view.Start() && !slices.ContainsFunc(entries, same) {
				c.Violate(check, "%s on node %d: offset %d in %s", l.name(id), n.id, b.BaseOffset(), name)
			}
		}
	}
}
