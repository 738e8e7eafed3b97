package replication

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file follows each node through its life. The simulator calls:
//
//   - Step, Touched or Table after an event. They pass each replica's status to checkReplica.
//   - Submitted and Done for each disk job. They apply the job to the replica model, which is all that
//     "model" means here.
//   - Ended when a process exits, and Wiped or Unsynced when a fault takes data from its disk.
//   - DirRecovered when the next process has read a data directory. It compares each log with its model.
//   - Serves while a process is ready for clients.

// node is what the checker has observed of one node.
type node struct {
	id       metadata.NodeID
	replicas map[storage.LogID]*replicaState
	image    metadata.Offset    // the offset of its metadata image at the last check
	seen     []partition.Glance // its partitions at the last Step

	touched []storage.LogID // since the last call of Touched

	// lost says whether the node has lost data to a wiped or corrupted disk. Until a new process
	// serves, the cluster may still believe that the node has all its records.
	lost loss
	// altered says that its files were changed at some time; see Altered.
	altered bool
	// uncleanStart says that the latest process started after an unclean shutdown. recovering says that a
	// process has exited, and its successor has not recovered any directory yet.
	uncleanStart, recovering bool
	// tailLost means that a power loss dropped the tail of some log. The cluster does not
	// know that until a process serves.
	tailLost bool

	dirs     [maxDirs]dirState
	usedDirs int // how many of them were ever recovered
	// A node may have logs of one partition in several directories, but only the one in the replica's
	// directory has a model (see dirs.go). unmodelled counts the outstanding jobs for the others.
	unmodelled map[logInDir]int
	// copies has the logs of all directories as the running process recovered them, until it deletes them.
	copies       map[logInDir]*storage.RecoveredLog
	longerCopies map[logInDir]bool // see MayKeepCopy
}

// loss is whether a node has lost durable data that the cluster does not know about.
type loss uint8

const (
	intact           loss = iota // it has lost nothing, or the controller knows of the loss
	lostUnreported               // becomes intact when a process serves
	lostWhileRunning             // the running process found corruption; becomes lostUnreported when it exits
)

// replicaState is what the checker has observed of one replica: its state in the running process, and what
// must survive into the next one.
type replicaState struct {
	topic string
	log   logModel // the batches that its disk must hold

	dir         job.Dir      // holds the log
	outstanding int          // jobs for the log in dir that have no final result yet
	seenOpen    bool         // the running process has shown a status for it
	imported    *importedLog // its finished copy in another directory during a move, or nil

	// highWatermark, logStart, logEnd, epoch, leads and damaged are from the last status that was checked.
	highWatermark record.Offset
	committed     record.Offset // the highest highWatermark over all processes; recovery must reach it
	logStart      record.Offset
	logEnd        record.Offset // including appends in flight
	epoch         record.LeaderEpoch
	leads         bool
	era           int                     // the era that it is compared with, as an index in partitionModel.eras
	unsure        bool                    // it truncated in that era and has not learned the high watermark since
	wasTruncated  bool                    // by the running process
	tailLost      bool                    // by a power loss, and it has not caught up to the committed offset since
	unknown       bool                    // its files were altered, and the model has not been rebuilt since
	incomplete    bool                    // its files were altered, and it has not caught up to the committed offset since
	damaged       bool                    // the node reports the log as corrupt
	leftDamaged   bool                    // damaged when the last process exited; cleared by recovery
	foundDamage   string                  // corruption that a job of this process reported, until a repair begins
	damageEpoch   metadata.PartitionEpoch // partition epoch at which it last reported corruption, or -1
	deleting      bool                    // a job to delete it was submitted
	truncations   []truncation            // submitted Truncate and Reset jobs that are pending or in doubt
	hashedAt      record.Offset           // the log end at which producers was computed; -1 if that is outdated
	producers     uint64                  // hash of the producer state
	groupsAt      record.Offset           // for __consumer_offsets, the log end when Groups last checked it
}

// truncation is a Truncate or Reset job, with the leader epoch in which it was submitted.
type truncation struct {
	job     job.Job
	epoch   record.LeaderEpoch
	damaged bool // the log was corrupt at that time
}

// index is the node's position in Checker.nodes.
func (n *node) index() int { return int(n.id) - 1 }

// replica returns the state of the node's replica of a log, and creates it if there is none.
func (n *node) replica(id storage.LogID) *replicaState {
	l := n.replicas[id]
	if l == nil {
		l = &replicaState{damageEpoch: -1}
		n.replicas[id] = l
	}
	return l
}

// name returns the partition's name as clients know it.
func (l *replicaState) name(id storage.LogID) history.Partition {
	return history.Partition{Topic: l.topic, Index: id.Partition}
}

// Step runs the cheap checks after an event, on those of a node's partitions that have changed. It finds
// them by comparing each status with the one at the same position in the previous call.
func (c *Checker) Step(node int, t *partition.Table) {
	n, i := c.nodes[node], 0
	t.Glances(func(g partition.Glance) {
		if i == len(n.seen) {
			n.seen = append(n.seen, partition.Glance{})
		}
		// A single node must always have what clients have seen, so its partitions are
		// checked even if unchanged. Its many empty internal partitions are exempt.
		if c.singleNode() && (g.LogEnd > 0 || !metadata.IsInternal(g.Topic)) || !sameStatus(&n.seen[i], &g) {
			n.seen[i] = g
			c.checkReplica(n, g)
		}
		i++
	})
}

// Track makes a node's table of partitions report each one that an event touches, for Touched.
func (c *Checker) Track(node int, t *partition.Table) {
	n := c.nodes[node]
	t.Touched = func(id storage.LogID) { n.touched = append(n.touched, id) }
}

// Touched is Step for only the partitions that a tracked table has touched since the last call.
func (c *Checker) Touched(node int, t *partition.Table) {
	n := c.nodes[node]
	for _, id := range n.touched {
		if g, ok := t.Glance(id); ok {
			c.checkReplica(n, g)
		}
	}
	n.touched = n.touched[:0]
}

// sameStatus reports whether a partition's status is unchanged. Epochs changes only with
// the log's start or end, so it is not compared.
func sameStatus(a, b *partition.Glance) bool {
	return a.Log == b.Log && a.LeaderEpoch == b.LeaderEpoch && a.LogStart == b.LogStart && a.HighWatermark == b.HighWatermark &&
		a.LastStable == b.LastStable && a.OnDisk == b.OnDisk && a.LogEnd == b.LogEnd && a.View == b.View && a.Dir == b.Dir && a.Damage == b.Damage && a.Repairing == b.Repairing && a.Leads == b.Leads
}

// Table runs the checks of Step on all of a node's partitions, and also the expensive ones:
// producer state and delayed fetches.
func (c *Checker) Table(node int, t *partition.Table) {
	n := c.nodes[node]
	for _, s := range t.Status() {
		c.checkReplica(n, s.Glance)
		if s.Damage == nil {
			l := n.replica(s.Log)
			l.hashedAt, l.producers = s.OnDisk, s.ProducerHash
			c.checkProducerState(n, l, s.Log, s.OnDisk, s.ProducerHash)
		}
	}
	c.checkDelayedFetches(n, t)
}

// checkReplica checks a replica's status against its previous one and the models, and then stores it as
// the previous one.
func (c *Checker) checkReplica(n *node, g partition.Glance) {
	p := history.Partition{Topic: g.Topic, Index: g.Log.Partition}
	// Get the replica's state. It follows the replica if that is now in another directory.
	l := c.relocate(n, g.Log, g.Dir)
	if !l.seenOpen {
		l.seenOpen = true
		n.opened(g.Log, g.Dir, g.View.End())
	}
	if l.topic == "" {
		l.topic = g.Topic
		c.names[p] = g.Log
	}
	if g.Repairing {
		l.foundDamage = ""
	}
	switch {
	// Once a job has found corruption, the node must repair the log or take it out of service.
	case g.Damage == nil && l.foundDamage != "":
		c.Violate("corrupt logs are not served", "%s on node %d: %s", p, n.id, l.foundDamage)
	case g.Damage != nil:
		l.damaged = true
		c.damaged(n, p, g.Damage.Error())
		if !l.unknown { // otherwise the model does not describe this log, which is not served
			c.observeHighWatermark(n, l, g, p, g.LeaderEpoch == l.epoch)
		}
		return
	case g.LogStart > g.HighWatermark || g.HighWatermark > g.OnDisk || g.OnDisk > g.LogEnd:
		c.Violate("order of offsets", "%s: log start %d, high watermark %d, on disk %d, log end %d", p, g.LogStart, g.HighWatermark, g.OnDisk, g.LogEnd)
	case len(l.truncations) == 0 && (g.View.Start() != g.LogStart || g.View.End() < g.OnDisk): // a view covers a whole commit group
		c.Violate("the node and its store agree", "%s: log start %d, on disk %d, in the store %d to %d", p, g.LogStart, g.OnDisk, g.View.Start(), g.View.End())
	case g.HighWatermark < l.highWatermark:
		c.Violate("high watermark is monotonic", "%s on node %d: from %d to %d", p, n.id, l.highWatermark, g.HighWatermark)
	case g.LogStart < l.logStart:
		c.Violate("log start offset is monotonic", "%s: from %d to %d", p, l.logStart, g.LogStart)
	case g.LeaderEpoch < l.epoch:
		c.Violate("leader epoch is monotonic", "%s: from %d to %d", p, l.epoch, g.LeaderEpoch)
	}
	if acked := c.clientLog(p).acked; c.singleNode() && !c.unsynced[p] && g.HighWatermark < acked {
		c.Violate("clients see only committed records", "%s: high watermark is %d, clients know of %d", p, g.HighWatermark, acked)
	}
	for i := 1; i < len(g.Epochs); i++ {
		if a, b := g.Epochs[i-1], g.Epochs[i]; a.Epoch >= b.Epoch || a.Start >= b.Start {
			c.Violate("epochs ascend", "%s: %v", p, g.Epochs)
		}
	}
	l.damaged = false
	sameEpoch := g.LeaderEpoch == l.epoch
	if !sameEpoch {
		l.leads = false
	}
	l.logStart, l.logEnd, l.epoch = g.LogStart, g.LogEnd, g.LeaderEpoch
	if g.Leads && !l.leads {
		l.leads = true
		c.checkNewLeader(n, l, g.Log, p)
	}
	c.observeHighWatermark(n, l, g, p, sameEpoch)
	c.checkLastStable(n, g)
}

// observeHighWatermark records a replica's high watermark and, if it has advanced, checks the records
// below it. Unless sameEpoch is set, it may have advanced in the previous leader epoch. An advance is
// left for a later call while a truncation is pending, because the model still has the old log.
func (c *Checker) observeHighWatermark(n *node, l *replicaState, g partition.Glance, p history.Partition, sameEpoch bool) {
	// A node may apply its own unclean election and that of its successor in one step. The checker then
	// never saw it lead, and has no committed batches for that era. The high watermark may come from that
	// era, so it is recorded without a check.
	if t := c.partition(g.Log); !sameEpoch && t.electedBetween(n.id, l.era, t.eraOf(l.epoch)) {
		assert.Reached("checker: unclean leader replaced before it was seen to lead")
		l.highWatermark = g.HighWatermark
		return
	}
	if g.HighWatermark > l.highWatermark && len(l.truncations) == 0 {
		if g.HighWatermark > l.committed && sameEpoch { // it came from the leader of this epoch
			l.enterEra(c.partition(g.Log), l.epoch, l.log.end(), false)
		}
		l.highWatermark = g.HighWatermark
		l.committed = max(l.committed, g.HighWatermark)
		c.advanceCommitted(n, l, g.Log, p)
	}
}

// damaged handles a node's report that a log is corrupt. That is a violation unless an injected fault
// explains it: corrupted bytes (Rotten), altered files or read errors.
//
// A single node has no other copy to repair the log from, so the partition is added to Damage. In a cluster
// the corruption counts as a data loss of this node, and sets Gone if no other ISR or ELR member is intact.
func (c *Checker) damaged(n *node, p history.Partition, what string) {
	c.Gone = c.Gone || !c.singleNode() && c.noIntactCandidate(n, c.names[p])
	if part, ok := c.newest.Partition(c.names[p].Topic, p.Index); ok {
		n.replica(c.names[p]).damageEpoch = part.Epoch
	}
	// Only a transient read error explains the report, so no data is lost.
	if !c.Rotten && !n.altered && c.ReadErrors {
		return
	}
	if !c.Rotten && !n.altered {
		c.Violate("no spurious corruption", "%s: %s", p, what)
	}
	if c.singleNode() {
		c.Damage[p] = what
	} else {
		n.lost = lostWhileRunning
		c.Losses++
	}
}

// noIntactCandidate is called when the ISR or ELR member n loses a log. It reports whether the partition
// has other such members, but none with an intact copy. That happens when faults hit several replicas
// before the controller has learned of any. It returns false if n is not a member, or if an unclean
// election can replace it.
func (c *Checker) noIntactCandidate(n *node, id storage.LogID) bool {
	part, ok := c.newest.Partition(id.Topic, id.Partition)
	if c.uncleanAllowed[history.Partition{Topic: n.replica(id).topic, Index: id.Partition}] {
		return false
	}
	if !ok || !slices.Contains(part.ISR, n.id) && !slices.Contains(part.ELR, n.id) {
		return false
	}
	others := 0
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		o := c.nodes[member-1]
		// Another member is intact if it has all committed records, is not corrupt now, and has not
		// reported corruption in the current partition epoch.
		if l := o.replica(id); o != n && l.hasCommitted(c.partition(id).newest(), c.partition(id).newest().highWatermark) && !l.damaged && l.damageEpoch != part.Epoch {
			return false
		}
		if o != n {
			others++
		}
	}
	return others > 0
}

// Submitted must be called for each disk job that a node submits. It checks that the job is allowed, and
// records it as pending in the replica's model.
func (c *Checker) Submitted(node int, j job.Job) {
	dir, j := job.Unwrap(j)
	if d, ok := j.(job.Delete); ok {
		delete(c.nodes[node].copies, logInDir{dir, d.Log})
	}
	// Ignore a job for a log outside the replica's directory, such as the source of a finished move.
	if !c.followSubmission(c.nodes[node], dir, j) {
		return
	}
	switch j := j.(type) {
	case job.Append:
		c.appending(c.nodes[node], j)
	case job.Compact:
		c.compacting(c.nodes[node], j.Log, j)
	case job.Swap:
		c.compacting(c.nodes[node], j.Log, j)
	case job.Roll, job.Upgrade, job.CopyTail, job.FindExpired:
		c.requireLevel(c.nodes[node], j)
	case job.Truncate:
		l := c.nodes[node].replica(j.Log)
		c.checkTruncation(c.nodes[node], j.Log, j.End)
		l.truncations = append(l.truncations, truncation{j, l.epoch, l.damaged})
	case job.Reset:
		l := c.nodes[node].replica(j.Log)
		l.truncations, l.foundDamage = append(l.truncations, truncation{j, l.epoch, l.damaged}), ""
	case job.RaiseStart:
		l := c.nodes[node].replica(j.Log)
		l.log.pendingStarts = append(l.log.pendingStarts, j.Start)
		c.expiring(c.nodes[node], j)
	case job.Delete:
		l := c.nodes[node].replica(j.Log)
		l.deleting, l.leads, l.foundDamage = true, false, ""
		l.highWatermark, l.logStart, l.epoch = 0, 0, 0 // another replica of the same log may follow
	}
}

// Done must be called with each job's result, before the node receives it. It records any corruption that
// the job has found, and applies the job to the replica's model.
func (c *Checker) Done(node int, r job.Result) {
	n := c.nodes[node]
	// Ignore a job for a log outside the replica's directory.
	if !c.followResult(n, &r) {
		return
	}
	// If a job has found corruption, the node must take the log out of service or start a repair.
	// noteDamage records the finding so that checkReplica can verify that. The jobs listed by name are
	// exempt.
	switch r.Job.(type) {
	case job.ReadBatches: // its move may have been cancelled
	case job.Scrub: // it may leave a corrupt log in service
		if errors.As(r.Err, new(*storage.DamageError)) && !c.Rotten && !n.altered && !c.Dropped {
			c.Violate("the scrub reports only real corruption", "node %d: %v", n.id, r.Err)
		}
	case job.Inspect, job.ReadCopy, job.Patch, job.SwapRewrite:
		c.repairDone(n, r)
	default:
		n.noteDamage(r)
	}
	if r.Err != nil {
		n.seen = n.seen[:0] // the failure may change its status, so check everything again
	}
	// A job is in doubt if it failed in a way that may still have changed the disk. The errors excluded
	// here leave the log unchanged.
	inDoubt := r.Err != nil && !errors.Is(r.Err, storage.ErrNoSpace) && !errors.Is(r.Err, storage.ErrNotNext) && !errors.Is(r.Err, storage.ErrUnread) && !errors.As(r.Err, new(*storage.DamageError))
	switch j := r.Job.(type) {
	case job.Append:
		l := n.replica(j.Log)
		var rewritten bool
		j.Batches, rewritten = c.originals(n, j)
		// The batches are readable but not synced. The final result follows later.
		if r.Early {
			l.log.markVisible(j.Batches)
			return
		}
		if r.Err != nil {
			// failed removes the batches from those in flight, and reports whether they were readable.
			if l.log.failed(j.Batches, inDoubt) && !inDoubt {
				c.Violate("appends visible to followers are not rejected", "%s on node %d: %v", l.topic, n.id, j)
			}
			return
		}
		first := len(l.log.entries)
		if !l.log.written(j.Batches) {
			c.Violate("appends are contiguous", "%s on node %d: %v, its log ends at %d", l.topic, n.id, j, l.log.end())
			return
		}
		c.checkLogMatching(n, j.Log, l, first)
		if rewritten {
			c.audit(n, j.Log, r.View)
		}
	case job.Space:
		if r.Err == nil {
			n.dirs[r.Dir].full = r.Space.Total > 0 && r.Space.Free < c.Host.ReserveBytes
			// Below twice its reserve a node may expire parts of segments. A workload may have raised the
			// reserve by up to reserveChangeBytes.
			c.spaceWasLow = c.spaceWasLow || r.Space.Total > 0 && r.Space.Free/2 < c.Host.ReserveBytes+reserveChangeBytes
		}
	case job.Flush:
		if r.Err == nil {
			n.flushed(r.Dir)
		}
	case job.Swap:
		if r.Err == nil {
			c.swapped(n, j.Log, r.View)
		}
	case job.Split:
		if r.Err == nil {
			c.swapped(n, j.Log, r.View)
		}
	case job.Truncate:
		epoch := n.replica(j.Log).truncationDone(inDoubt)
		if r.Err == nil {
			c.truncated(n, j.Log, r.View.End(), epoch)
			n.replica(j.Log).wasTruncated = true
		}
	case job.Reset:
		epoch := n.replica(j.Log).truncationDone(inDoubt)
		if r.Err == nil {
			c.reset(n, j, epoch)
		}
	case job.RaiseStart:
		// A start offset that is in doubt stays pending, because recovery may find it.
		if l := n.replica(j.Log); !inDoubt {
			l.log.pendingStarts = slices.DeleteFunc(l.log.pendingStarts, func(o record.Offset) bool { return o == j.Start })
		}
		if errors.Is(r.Err, storage.ErrNoSpace) && !n.replica(j.Log).leads {
			assert.Reached("checker: follower has no space to delete records")
		}
		if r.Err == nil && r.View.Start() > n.replica(j.Log).log.start {
			c.startRaised(n, j.Log, r.View.Start())
		}
	case job.Delete:
		if r.Err == nil {
			n.replica(j.Log).deleted()
		}
	}
}

// flushed records that a power loss can no longer take any completed append in a directory.
func (n *node) flushed(dir job.Dir) {
	for _, l := range n.replicas { //pawl:unordered entries are independent
		if l.dir == dir {
			l.log.flushed()
		}
	}
}

// noteDamage records corruption that a job has found.
func (n *node) noteDamage(r job.Result) {
	var d *storage.DamageError
	if !errors.As(r.Err, &d) {
		return
	}
	for id, l := range n.replicas { //pawl:unordered at most one log matches
		if isLogFile(d.File, id) {
			l.foundDamage = d.Error()
		}
	}
}

func isLogFile(file string, id storage.LogID) bool {
	return strings.HasPrefix(file, "logs/"+id.String()+".")
}

// truncationDone returns the epoch of the oldest pending truncation, and removes it unless
// its result is in doubt.
func (l *replicaState) truncationDone(inDoubt bool) record.LeaderEpoch {
	epoch := l.truncations[0].epoch
	if !inDoubt {
		l.truncations = l.truncations[1:]
	}
	return epoch
}

// Ended records that a node's process has exited.
func (c *Checker) Ended(node int) {
	n := c.nodes[node]
	n.image, n.seen, n.recovering = 0, n.seen[:0], true
	for i := range n.dirs {
		n.dirs[i].full = false
	}
	clear(n.unmodelled)
	clear(n.copies)
	if n.lost == lostWhileRunning {
		n.lost = lostUnreported
	}
	for _, l := range n.replicas { //pawl:unordered entries are independent
		l.leads, l.damaged, l.leftDamaged, l.foundDamage = false, false, l.damaged, ""
		l.outstanding, l.imported, l.seenOpen = 0, nil, false
		// In a cluster these need to be monotonic only within one process.
		if !c.singleNode() {
			l.highWatermark, l.epoch = 0, 0
		}
	}
}

// Wiped records that a node's disk was replaced with an empty one.
func (c *Checker) Wiped(node int) {
	n := c.nodes[node]
	for id := range n.replicas { //pawl:unordered tests for existence
		c.Gone = c.Gone || !c.singleNode() && c.noIntactCandidate(n, id)
	}
	n.replicas = map[storage.LogID]*replicaState{}
	n.lost, n.altered = lostUnreported, false
	c.Losses++
}

// Unsynced records that a node may have lost its unsynced writes, by a power loss or a
// failed sync.
func (c *Checker) Unsynced(node int) {
	for i := range maxDirs {
		c.nodes[node].dirs[i].unsynced = true
	}
}

// allowTailLoss shortens the model to a recovered log end, if lost unsynced writes explain
// the difference.
func (c *Checker) allowTailLoss(n *node, l *replicaState, end record.Offset) {
	if n.dirs[l.dir].unsynced && l.log.dropUnsynced(end) {
		c.Shortened++
		l.tailLost, n.tailLost = true, true
		l.highWatermark, l.committed = min(l.highWatermark, end), min(l.committed, end)
		if l.hashedAt > end {
			l.hashedAt = -1
		}
	}
}

// Serves records that a node is serving, so the controller knows of its restart. Its earlier losses no
// longer excuse anything, unless it serves with metadata from before the recovery of a lost quorum.
func (c *Checker) Serves(node int) {
	n := c.nodes[node]
	if n.tailLost = false; n.lost == lostUnreported && !c.BeforeRecovery(n.image) {
		n.lost = intact
	}
}

// Recovered checks what a node found on its disk. clean means that the previous process
// shut down cleanly, and stopping that it had begun to.
func (c *Checker) Recovered(node int, r *storage.Recovered, clean, stopping bool) {
	c.DirRecovered(node, 0, r, clean, stopping)
}

// DirRecovered is Recovered for one of several disks. It compares each recovered log with its model, and
// then updates the model with what the pending jobs of the previous process turn out to have done.
func (c *Checker) DirRecovered(node int, dir job.Dir, r *storage.Recovered, clean, stopping bool) {
	n := c.nodes[node]
	d := &n.dirs[dir]
	if n.recovering {
		clear(n.longerCopies)
	}
	n.usedDirs = max(n.usedDirs, int(dir)+1)
	if r.Clean && !clean && !stopping {
		c.Violate("unclean shutdown is detected", "the store reports a clean shutdown")
	}
	clean = clean && !d.logUnread // with an unread log, shutdown writes no clean marker
	d.logUnread = slices.ContainsFunc(r.Logs, func(l storage.RecoveredLog) bool { return l.Unread })
	for i := range r.Logs {
		l := &r.Logs[i]
		if n.replicas[l.ID] == nil { // from a copy of an earlier disk
			n.replica(l.ID).unknown, n.replica(l.ID).dir = n.altered, dir
		}
		// Remember every log, but check only those in their replica's directory.
		if n.copies[logInDir{dir, l.ID}] = l; n.replica(l.ID).dir != dir {
			continue
		}
		state, end := n.replica(l.ID), l.View.End()
		state.leftDamaged, state.wasTruncated = false, false
		p := history.Partition{Topic: state.topic, Index: l.ID.Partition}
		if l.Damage != nil {
			// The loss precedes this process, so it counts as reported once this process serves.
			if c.damaged(n, p, l.Damage.Error()); n.lost == lostWhileRunning {
				n.lost = lostUnreported
			}
		}
		// Skip the checks of a corrupt log, unless its offsets are still valid. They are if the log only
		// lacks bytes that a repair can restore (Incomplete), or if its files were altered and it was
		// rebuilt from the intact batches without a hole (Prefix).
		if mark, _ := l.SalvageMark(); l.Damage != nil && !l.Incomplete && !(mark.Prefix && state.unknown) {
			if !l.Unread { // otherwise the next process may find all of it
				state.log.truncate(end)
			}
			state.truncations = nil
			continue
		}
		// The files were altered, so rebuild the model from the recovered log.
		if state.unknown {
			c.relearn(n, l.ID, l.View)
			c.checkLogMatching(n, l.ID, state, 0)
		}
		if acked := c.clientLog(p).acked; c.singleNode() && !c.unsynced[p] && end < acked {
			c.Violate("acknowledged records survive a crash", "%s: log end is %d, acknowledged is %d", p, end, acked)
		}
		c.applyPendingJobs(n, l.ID, l.View.Start(), end)
		c.allowTailLoss(n, state, end)
		if end < state.committed {
			c.Violate("committed records survive a crash", "%s: log end is %d, high watermark was %d", p, end, state.committed)
		}
		first := len(state.log.entries)
		if what := state.log.recovered(l.View.Start(), end); what != "" {
			c.Violate("synced records survive a crash", "%s on node %d: %s", p, n.id, what)
		}
		c.checkLogMatching(n, l.ID, state, first)
		if l.View.Start() > state.log.start {
			c.startRaised(n, l.ID, l.View.Start())
		}
		c.audit(n, l.ID, l.View)
		// If the log ends where the live producer state was last hashed, a replay must give that hash.
		hash, err := partition.Replayed(l)
		switch {
		case err != nil:
			c.Violate("producer state can be replayed", "%s: %v", p, err)
		case end == state.hashedAt && hash != state.producers && end > 0 && c.Host.ProducerExpiryMillis == 0:
			c.Violate("replayed producer state matches live state", "%s at %d: %#x, was %#x", p, end, hash, state.producers)
		}
	}
	c.checkMissingLogs(n, dir, r)
	// The start is unclean if any directory of this process says so. An empty directory other than the
	// first does not count.
	n.uncleanStart = !n.recovering && n.uncleanStart || !r.Clean && (dir == 0 || !r.Missing)
	d.unsynced, n.recovering = false, false
	if clean && !r.Clean && !c.Rotten && !n.altered {
		c.Violate("clean shutdown is detected", "the store reports an unclean shutdown")
	}
	if clean && r.Groups > 0 && !c.Rotten && !n.altered {
		c.Violate("a clean start replays nothing", "%d groups of %d bytes", r.Groups, r.Bytes)
	}
}

// reset checks a Reset job, which empties a log and restarts it at j.Start, and applies it to the model.
// epoch is the leader epoch in which the job was submitted.
func (c *Checker) reset(n *node, j job.Reset, epoch record.LeaderEpoch) {
	l := n.replica(j.Log)
	if may := c.deletable(l.name(j.Log)); j.Start > may {
		c.Violate("no unrequested deletion", "%s on node %d: reset to %d, but deletion was requested only below %d", l.name(j.Log), n.id, j.Start, may)
	}
	// A follower of a compacted log may have to discard committed records and copy them again.
	if m := c.model(j.Log); m == nil || !m.MayNeedRecopy(l.log.end()) {
		c.checkDroppedTail(n, j.Log, j.Start, epoch) // the leader has deleted the earlier records
	}
	c.clientLog(l.name(j.Log)).rebuilt = true
	l.log, l.unknown = logModel{start: j.Start, origin: j.Start}, false
	t := c.partition(j.Log)
	l.era = t.eraOf(epoch)
	// The empty log continues the committed records, so it takes their chain hash at the new start. If
	// that is inside a batch, which is then committed[i-1], it also needs the hash before that batch.
	l.log.base = chainAt(t.eras[l.era].committed, 0, j.Start)
	if i, _ := find(t.eras[l.era].committed, j.Start); i > 1 {
		l.log.beforeOrigin = t.eras[l.era].committed[i-2].chain
	}
	l.highWatermark, l.committed, l.logStart, l.hashedAt = 0, 0, 0, -1
	c.checkElectable(j.Log, l.name(j.Log))
}

// applyPendingJobs applies to the model the truncations and deletion that a recovered log
// shows to have happened, although the previous process never got their results.
func (c *Checker) applyPendingJobs(n *node, id storage.LogID, start, end record.Offset) {
	l := n.replica(id)
	for _, pending := range l.truncations {
		// Judge the job by the log's state when it was submitted: a corrupt log may drop anything. The
		// recovered end offset shows whether the job took effect.
		l.damaged = pending.damaged
		switch j := pending.job.(type) {
		case job.Truncate:
			if end < l.log.end() && end >= j.End {
				c.truncated(n, id, end, pending.epoch)
			}
		case job.Reset:
			if end < l.log.end() || end == j.Start {
				c.reset(n, j, pending.epoch)
			}
		}
	}
	l.truncations, l.damaged = nil, false
	if l.deleting && !l.log.survives(start, end) {
		l.deleted()
	}
	l.deleting = false
}

// deleted clears the model of a deleted log. Appends in flight belong to its successor.
func (l *replicaState) deleted() {
	l.log = logModel{inFlight: l.log.inFlight}
	l.committed, l.hashedAt, l.deleting = 0, -1, false
}

// checkMissingLogs checks the modelled logs of a directory that recovery did not find, and clears their
// models. On a single node it also checks that no partition with acknowledged records is missing.
func (c *Checker) checkMissingLogs(n *node, dir job.Dir, r *storage.Recovered) {
	found := map[storage.LogID]bool{}
	for i := range r.Logs {
		found[r.Logs[i].ID] = true
	}
	for id, l := range n.replicas { //pawl:unordered any of them is a violation
		if found[id] || l.dir != dir {
			continue
		}
		c.allowTailLoss(n, l, 0)
		// A log that has held synced records may be missing only if it was being deleted, or if a fault
		// has wiped, altered or corrupted the node's files.
		if len(l.log.entries)+int(l.log.start) > 0 && !l.deleting && n.lost == intact && !l.unknown && !c.Rotten {
			c.Violate("synced records survive a crash", "%s on node %d is gone; its end was %d", l.name(id), n.id, l.log.end())
		}
		l.unknown, l.logStart = false, 0
		l.truncations = nil // its pending jobs no longer matter
		l.deleted()
		l.log.inFlight = nil // submitted by the previous process
	}
	if !c.singleNode() {
		return
	}
	for _, p := range slices.SortedFunc(maps.Keys(c.clientLogs), history.Partition.Compare) { //pawl:total-order keys of a map are unique
		present := slices.ContainsFunc(r.Logs, func(l storage.RecoveredLog) bool {
			return l.ID.Partition == p.Index && n.replica(l.ID).topic == p.Topic
		})
		if acked := c.clientLogs[p].acked; acked > 0 && !present && n.replica(c.names[p]).dir == dir && !c.unsynced[p] && c.Damage[p] == "" {
			c.Violate("acknowledged records survive a crash", "%s is gone; acknowledged was %d", p, acked)
		}
	}
}
