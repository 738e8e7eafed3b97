package replication

// A journal volume that is mounted late destroys nothing, so it excuses no loss. A replica that awaits its journal keeps
// the model of its whole log, which the start after the mount must find. The model becomes the salvaged log only once the
// node uses that.

import (
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// JournalVolumeHidden records whether a process starts before its journal volume is mounted.
func (c *recoveryChecker) JournalVolumeHidden(nodeIndex int, hidden bool) {
	node := c.nodes[nodeIndex]
	node.volumeHidden, node.volumeWasHidden = hidden, node.volumeWasHidden || hidden
}

// noteAwaitingLogs sets lossState.salvaged for the replicas of a directory, and reports whether any log awaits its journal.
func (c *recoveryChecker) noteAwaitingLogs(node *nodeState, dir job.Dir, recovered *storage.Recovered) bool {
	if !node.volumeWasHidden {
		return false
	}
	awaits := func(log storage.RecoveredLog) bool {
		mark, _ := log.SalvageMark()
		return mark.AwaitsJournal
	}
	anyAwaits := slices.ContainsFunc(recovered.Logs, awaits)
	if anyAwaits && !node.volumeHidden && !c.Exempt.Excuses(exempt.Node(node.id), exempt.ReadError, exempt.CorruptFile, exempt.AlteredFiles) {
		c.Violate("a late journal restores its logs", "node %d still awaits the journal of directory %d", node.id, dir)
	}
	placeholder := node.recoveredLogs[logInDir{dir, storage.MissingLogs()}]
	awaitsMissingLogs := placeholder != nil && awaits(*placeholder)
	for id, replica := range node.replicas { //pawl:unordered entries are independent
		if replica.dir != dir {
			continue
		}
		loss, log := &replica.loss, node.recoveredLogs[logInDir{dir, id}]
		switch wasMissing := loss.salvaged != nil && loss.salvaged.Corruption == nil; {
		case log != nil && awaits(*log):
			loss.salvaged = log
		case log == nil && awaitsMissingLogs:
			loss.salvaged = &storage.RecoveredLog{ID: id}
		default:
			// The node deletes the placeholder if it is in no ISR or ELR of the logs that had no files.
			loss.modelInvalid = loss.modelInvalid || loss.mayBeRestored || wasMissing && log == nil && !c.isEligible(replica)
			loss.salvaged, loss.mayBeRestored = nil, false
		}
		loss.tailUnknown = loss.tailUnknown || loss.salvaged != nil && node.dirs[dir].unsyncedMayBeLost
		replica.log.rebuiltFromFiles = replica.log.rebuiltFromFiles || recovered.SalvageDir != "" // a salvage seals the segments
	}
	return anyAwaits
}

func (c *recoveryChecker) isEligible(replica *replicaState) bool {
	p, ok := c.meta.Newest().Partition(replica.id.Topic, replica.id.Partition)
	return ok && slices.Contains(slices.Concat(p.ISR, p.ELR), replica.node.id)
}

// awaitsJournal reports whether a replica is offline only because its journal volume was not mounted.
func (r *replicaState) awaitsJournal(damage error) bool {
	var log storage.RecoveredLog
	errors.As(damage, &log.Corruption)
	mark, _ := log.SalvageMark()
	return r.node.volumeWasHidden && mark.AwaitsJournal
}

// useSalvagedLog is called when a node serves or changes a log. If that awaited its journal, the node has given up the rest.
func (c *recoveryChecker) useSalvagedLog(replica *replicaState) {
	log := replica.loss.salvaged
	if log == nil {
		return
	}
	replica.loss.salvaged, replica.loss.mayBeRestored = nil, true
	var view storage.View
	if mark, _ := log.SalvageMark(); mark.Prefix {
		view = log.View
	}
	c.rebuildModel(replica, view.Start(), view.End(), view.Epochs())
	replica.log.rebuiltFromFiles = true
	c.commits.checkLogMatching(replica, 0)
}
