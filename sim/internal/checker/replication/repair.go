package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkRepairResult checks the result of a job that repairs a log. A repair restores corrupt bytes and must not change
// the log's records, so afterwards the files must match the replica's unchanged model, the checker's own list of the
// batches that were appended to it. A job may report corruption only if an injected fault explains it.
func (c *Checker) checkRepairResult(node *nodeState, result job.Result) {
	switch j := result.Job.(type) {
	case job.Inspect, job.ReadCopy:
		// These jobs only read: Inspect to locate corruption, and ReadCopy to supply batches for another replica's
		// repair. They may also find bytes missing that were never synced.
		if isCorruption(result.Err) && !node.mayHaveLostUnsynced() &&
			!c.Exempt.Excuses(exempt.Node(node.id), exempt.CorruptFile, exempt.AlteredFiles, exempt.DroppedPages, exempt.ReadError) {
			c.Violate("no spurious corruption", "node %d: %v: %v", node.id, j, result.Err)
		}
	case job.Patch:
		// The job has overwritten corrupt bytes in place with those of another replica.
		if result.Err == nil && result.Repair.CopiedBytes > 0 {
			c.compareFiles(node, j.Log, result.View, checkNameRepair)
		}
	case job.SwapRewrite:
		// The job has replaced a corrupt segment with a rewritten one.
		if result.Err == nil {
			c.checkSwap(node, j.Log, result.View)
			c.compareFiles(node, j.Log, result.View, checkNameRepair)
		}
	}
}

const checkNameRepair = "a repair restores the original batches"

func (n *nodeState) mayHaveLostUnsynced() bool {
	return slices.ContainsFunc(n.dirs[:n.usedDirs], func(d dirState) bool { return d.unsyncedMayBeLost })
}

// compareFiles compares the valid batches in a log's files with those that were appended to it, and
// reports a difference under the name check. Logs that may be compacted are left to auditFiles. It also skips
// a log that the model may not describe, because a truncation is pending or its files were altered.
func (c *Checker) compareFiles(node *nodeState, id storage.LogID, view storage.View, check string) {
	replica := node.replica(id)
	if c.cleanupModel(id) != nil || len(replica.truncations) > 0 || replica.modelInvalid {
		return
	}
	for _, name := range view.Files() {
		data := c.readFile(node, id, name)
		for {
			b, rest, err := record.Cut(data)
			if err != nil {
				break // other corruption may remain
			}
			data = rest
			entries := replica.log.entries
			_, inModel := findEntry(entries, b.BaseOffset())
			// A batch is wrong if the model has a batch at its offset, it is not below the log start, and
			// it equals none of the model's batches. Any of them may match, because no CRC covers the
			// base offset: a batch with a corrupt one equals the entry at its true offset.
			matches := func(e batchEntry) bool { return e.id == batchIDOf(b, e.base) }
			if inModel && b.BaseOffset() >= view.Start() && !slices.ContainsFunc(entries, matches) {
				c.Violate(check, "%s on node %d: offset %d in %s", replica.name(id), node.id, b.BaseOffset(), name)
			}
		}
	}
}
