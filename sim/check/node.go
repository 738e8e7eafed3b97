package check

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// node is what one node has shown of itself.
type node struct {
	id    metadata.NodeID
	lives map[storage.LogID]*life
	image metadata.Offset    // of its image, when it was last looked at
	seen  []partition.Glance // at its partitions, by Step

	touched []storage.LogID // since the last call of Touched

	// lost says that its disk has lost what was durable: it was wiped, or damaged.
	// The cluster may believe that it has everything, until a process that knows
	// better serves.
	lost loss
	// altered says that its files were changed at some time; see Altered.
	altered bool
	// waited says that the disk did not give a log to the process that runs, or to the last.
	waited bool
	// unsynced says that what was written without a sync may be lost, and abrupt that the
	// process that runs, or the last, began after one that did not stop in good order.
	unsynced, abrupt bool
	// cutShort says that the power has taken the end of some log, which the cluster does not
	// know until a process serves.
	cutShort bool
	// full says that the running process last measured less free space than the reserve.
	full bool
}

type loss uint8

const (
	whole    loss = iota
	untold        // until a process serves
	unserved      // until one does after the one that runs
)

// life is what a node has shown of a log: since its process started, and what
// must still be there when the next one starts.
type life struct {
	topic string
	ghost ghost

	highWatermark record.Offset
	committed     record.Offset // the highest high watermark of all processes
	logStart      record.Offset
	logEnd        record.Offset // what is on its way to the disk included
	epoch         record.LeaderEpoch
	leads         bool
	era           int  // in which it was known what is committed, by its place in those of the partition
	unsure        bool // it has cut its log in that era, and not heard since what is committed
	wasCut        bool // it has cut its log, in the process that runs
	short         bool // the power has taken the end of it, and it has not had everything committed since
	unknown       bool // its files were altered, and no recovery has found it intact since
	incomplete    bool // its files were altered, and it has not had everything committed since
	damaged       bool
	leftDamaged   bool                    // by the last process, if none runs
	found         string                  // damage that a job of this process was told of, until a repair begins
	gaveUp        metadata.PartitionEpoch // at which a process has told of damage, or -1
	deleting      bool                    // a job to delete it was submitted
	cutting       []cutting               // what drops its end and was not told of
	hashedAt      record.Offset           // the end of the log that producers is the hash of
	producers     uint64
	groupsAt      record.Offset // the end of the log that groups were last held against
}

// cutting is a job that drops the end of a log, on the word of a leader of an
// epoch.
type cutting struct {
	job     job.Job
	epoch   record.LeaderEpoch
	damaged bool // the log was, when it was asked for
}

// index is the node's position in Checker.nodes.
func (n *node) index() int { return int(n.id) - 1 }

func (n *node) life(id storage.LogID) *life {
	l := n.lives[id]
	if l == nil {
		l = &life{gaveUp: -1}
		n.lives[id] = l
	}
	return l
}

// name is the partition of a log, as clients know it.
func (l *life) name(id storage.LogID) history.Partition {
	return history.Partition{Topic: l.topic, Index: id.Partition}
}

// Step looks at a node's partitions after an event, at what costs little to see, and has
// changed since the one before.
func (c *Checker) Step(node int, t *partition.Table) {
	n, i := c.nodes[node], 0
	t.Glances(func(g partition.Glance) {
		if i == len(n.seen) {
			n.seen = append(n.seen, partition.Glance{})
		}
		// A single node must always have what clients know of. They know nothing of its many
		// empty internal partitions.
		if c.lone() && (g.LogEnd > 0 || !metadata.IsInternal(g.Topic)) || !same(&n.seen[i], &g) {
			n.seen[i] = g
			c.glance(n, g)
		}
		i++
	})
}

// Track records which partitions a node's table touches, for Touched.
func (c *Checker) Track(node int, t *partition.Table) {
	n := c.nodes[node]
	t.Touched = func(id storage.LogID) { n.touched = append(n.touched, id) }
}

// Touched is Step for only the partitions that a tracked table has touched since the last call.
func (c *Checker) Touched(node int, t *partition.Table) {
	n := c.nodes[node]
	for _, id := range n.touched {
		if g, ok := t.Glance(id); ok {
			c.glance(n, g)
		}
	}
	n.touched = n.touched[:0]
}

// same says whether nothing has changed between two looks at a partition. Epochs do only with
// the log's ends.
func same(a, b *partition.Glance) bool {
	return a.Log == b.Log && a.LeaderEpoch == b.LeaderEpoch && a.LogStart == b.LogStart && a.HighWatermark == b.HighWatermark &&
		a.LastStable == b.LastStable && a.OnDisk == b.OnDisk && a.LogEnd == b.LogEnd && a.View == b.View && a.Damage == b.Damage && a.Repairing == b.Repairing && a.Leads == b.Leads
}

// Table does too, and at what costs more.
func (c *Checker) Table(node int, t *partition.Table) {
	n := c.nodes[node]
	for _, s := range t.Status() {
		c.glance(n, s.Glance)
		if s.Damage == nil {
			was := n.life(s.Log)
			was.hashedAt, was.producers = s.OnDisk, s.ProducerHash
			c.derives(n, was, s.Log, s.OnDisk, s.ProducerHash)
		}
	}
	c.waits(n, t)
}

func (c *Checker) glance(n *node, g partition.Glance) {
	p := history.Partition{Topic: g.Topic, Index: g.Log.Partition}
	was := n.life(g.Log)
	if was.topic == "" {
		was.topic = g.Topic
		c.names[p] = g.Log
	}
	if g.Repairing {
		was.found = ""
	}
	switch {
	case g.Damage == nil && was.found != "":
		c.Violate("corrupt logs are not served", "%s on node %d: %s", p, n.id, was.found)
	case g.Damage != nil:
		was.damaged = true
		c.damaged(n, p, g.Damage.Error())
		if !was.unknown { // else the model does not describe this log, which is not served
			c.rises(n, was, g, p, g.LeaderEpoch == was.epoch)
		}
		return
	case g.LogStart > g.HighWatermark || g.HighWatermark > g.OnDisk || g.OnDisk > g.LogEnd:
		c.Violate("order of offsets", "%s: log start %d, high watermark %d, on disk %d, log end %d", p, g.LogStart, g.HighWatermark, g.OnDisk, g.LogEnd)
	case len(was.cutting) == 0 && (g.View.Start() != g.LogStart || g.View.End() < g.OnDisk): // a view is of a whole commit group
		c.Violate("the node and its store agree", "%s: log start %d, on disk %d, in the store %d to %d", p, g.LogStart, g.OnDisk, g.View.Start(), g.View.End())
	case g.HighWatermark < was.highWatermark:
		c.Violate("high watermark is monotonic", "%s on node %d: from %d to %d", p, n.id, was.highWatermark, g.HighWatermark)
	case g.LogStart < was.logStart:
		c.Violate("log start offset is monotonic", "%s: from %d to %d", p, was.logStart, g.LogStart)
	case g.LeaderEpoch < was.epoch:
		c.Violate("leader epoch is monotonic", "%s: from %d to %d", p, was.epoch, g.LeaderEpoch)
	}
	if acked := c.log(p).acked; c.lone() && !c.loose[p] && g.HighWatermark < acked {
		c.Violate("clients see only committed records", "%s: high watermark is %d, clients know of %d", p, g.HighWatermark, acked)
	}
	for i := 1; i < len(g.Epochs); i++ {
		if a, b := g.Epochs[i-1], g.Epochs[i]; a.Epoch >= b.Epoch || a.Start >= b.Start {
			c.Violate("epochs ascend", "%s: %v", p, g.Epochs)
		}
	}
	was.damaged = false
	same := g.LeaderEpoch == was.epoch
	if !same {
		was.leads = false
	}
	was.logStart, was.logEnd, was.epoch = g.LogStart, g.LogEnd, g.LeaderEpoch
	if g.Leads && !was.leads {
		was.leads = true
		c.leads(n, was, g.Log, p)
	}
	c.rises(n, was, g, p, same)
	c.lastStable(n, g)
}

// rises takes note of a high watermark. same says that the leader epoch is the one of
// before: else it may be that one's that has moved it.
func (c *Checker) rises(n *node, was *life, g partition.Glance, p history.Partition, same bool) {
	if t := c.truth(g.Log); !same && t.passed(n.id, was.era, t.eraOf(was.epoch)) {
		was.highWatermark = g.HighWatermark
		return
	}
	if g.HighWatermark > was.highWatermark && len(was.cutting) == 0 {
		if g.HighWatermark > was.committed && same { // its leader has said so
			was.enters(c.truth(g.Log), was.epoch, was.ghost.end(), false)
		}
		was.highWatermark = g.HighWatermark
		was.committed = max(was.committed, g.HighWatermark)
		c.committed(n, was, g.Log, p)
	}
}

func (c *Checker) damaged(n *node, p history.Partition, what string) {
	c.Gone = c.Gone || !c.lone() && c.bereft(n, c.names[p])
	if part, ok := c.newest.Partition(c.names[p].Topic, p.Index); ok {
		n.life(c.names[p]).gaveUp = part.Epoch
	}
	if !c.Rotten && !n.altered && c.ReadErrors {
		return
	}
	if !c.Rotten && !n.altered {
		c.Violate("no spurious corruption", "%s: %s", p, what)
	}
	if c.lone() {
		c.Damage[p] = what
	} else {
		n.lost = unserved
		c.Losses++
	}
}

// bereft says whether a partition, whose log a node gives up, has others that may be
// elected, but each has lost it or is to give it up, which the metadata do not say yet:
// be it that a process which is no more has told so.
func (c *Checker) bereft(n *node, id storage.LogID) bool {
	part, ok := c.newest.Partition(id.Topic, id.Partition)
	if c.lax[history.Partition{Topic: n.life(id).topic, Index: id.Partition}] {
		return false
	}
	if !ok || !slices.Contains(part.ISR, n.id) && !slices.Contains(part.ELR, n.id) {
		return false
	}
	others := 0
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		o := c.nodes[member-1]
		if l := o.life(id); o != n && l.holds(c.truth(id).newest(), c.truth(id).newest().highWatermark) && !l.damaged && l.gaveUp != part.Epoch {
			return false
		}
		if o != n {
			others++
		}
	}
	return others > 0
}

// Submitted looks at a job that a node wants done.
func (c *Checker) Submitted(node int, j job.Job) {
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
		l := c.nodes[node].life(j.Log)
		c.discards(c.nodes[node], j.Log, j.End)
		l.cutting = append(l.cutting, cutting{j, l.epoch, l.damaged})
	case job.Reset:
		l := c.nodes[node].life(j.Log)
		l.cutting, l.found = append(l.cutting, cutting{j, l.epoch, l.damaged}), ""
	case job.RaiseStart:
		l := c.nodes[node].life(j.Log)
		l.ghost.raising = append(l.ghost.raising, j.Start)
		c.expiring(c.nodes[node], j)
	case job.Delete:
		l := c.nodes[node].life(j.Log)
		l.deleting, l.leads, l.found = true, false, ""
		l.highWatermark, l.logStart, l.epoch = 0, 0, 0 // another replica of the same log may follow
	}
}

// Done looks at the result of a job that a node is about to hear of.
func (c *Checker) Done(node int, r job.Result) {
	n := c.nodes[node]
	switch r.Job.(type) {
	case job.Scrub: // it may leave a corrupt log in service
		if errors.As(r.Err, new(*storage.DamageError)) && !c.Rotten && !n.altered && !c.Dropped {
			c.Violate("the scrub reports only real corruption", "node %d: %v", n.id, r.Err)
		}
	case job.Inspect, job.ReadCopy, job.Patch, job.SwapRewrite:
		c.repairDone(n, r)
	default:
		n.finds(r)
	}
	if r.Err != nil {
		n.seen = n.seen[:0] // it may have had to change what it shows
	}
	inDoubt := r.Err != nil && !errors.Is(r.Err, storage.ErrNoSpace) && !errors.Is(r.Err, storage.ErrNotNext) && !errors.Is(r.Err, storage.ErrUnread) && !errors.As(r.Err, new(*storage.DamageError))
	switch j := r.Job.(type) {
	case job.Append:
		l := n.life(j.Log)
		var rewritten bool
		j.Batches, rewritten = c.originals(n, j)
		if r.Early {
			l.ghost.show(j.Batches)
			return
		}
		if r.Err != nil {
			if l.ghost.refused(j.Batches, inDoubt) && !inDoubt {
				c.Violate("appends visible to followers are not rejected", "%s on node %d: %v", l.topic, n.id, j)
			}
			return
		}
		first := len(l.ghost.entries)
		if !l.ghost.written(j.Batches) {
			c.Violate("appends are contiguous", "%s on node %d: %v, its log ends at %d", l.topic, n.id, j, l.ghost.end())
			return
		}
		c.matches(n, j.Log, l, first)
		if rewritten {
			c.audit(n, j.Log, r.View)
		}
	case job.Space:
		if r.Err == nil {
			n.full = r.Space.Total > 0 && r.Space.Free < c.Host.ReserveBytes
			c.spaceWasLow = c.spaceWasLow || r.Space.Total > 0 && r.Space.Free/2 < c.Host.ReserveBytes+reserveChangeBytes
		}
	case job.Flush:
		if r.Err == nil {
			n.flushed()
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
		epoch := n.life(j.Log).done(inDoubt)
		if r.Err == nil {
			c.cut(n, j.Log, r.View.End(), epoch)
			n.life(j.Log).wasCut = true
		}
	case job.Reset:
		epoch := n.life(j.Log).done(inDoubt)
		if r.Err == nil {
			c.reset(n, j, epoch)
		}
	case job.RaiseStart:
		if l := n.life(j.Log); !inDoubt {
			l.ghost.raising = slices.DeleteFunc(l.ghost.raising, func(o record.Offset) bool { return o == j.Start })
		}
		if r.Err == nil && r.View.Start() > n.life(j.Log).ghost.start {
			c.raised(n, j.Log, r.View.Start())
		}
	case job.Delete:
		if r.Err == nil {
			n.life(j.Log).deleted()
		}
	}
}

// flushed records that a power loss can no longer take any completed append.
func (n *node) flushed() {
	for _, l := range n.lives { //pawl:unordered each by itself
		for i := range l.ghost.entries {
			l.ghost.entries[i].loose = false
		}
	}
}

// finds takes note of damage that a job has found.
func (n *node) finds(r job.Result) {
	var d *storage.DamageError
	if !errors.As(r.Err, &d) {
		return
	}
	for id, l := range n.lives { //pawl:unordered it is one log's file at most
		if isOf(d.File, id) {
			l.found = d.Error()
		}
	}
}

// isOf says whether a file is one of a log's.
func isOf(file string, id storage.LogID) bool {
	return strings.HasPrefix(file, "logs/"+id.String()+".")
}

// done takes the first of the jobs that drop the end of a log from those that may
// yet be found to have done it.
func (l *life) done(inDoubt bool) record.LeaderEpoch {
	epoch := l.cutting[0].epoch
	if !inDoubt {
		l.cutting = l.cutting[1:]
	}
	return epoch
}

// Ended says that a node's process is no more.
func (c *Checker) Ended(node int) {
	n := c.nodes[node]
	n.image, n.seen, n.full = 0, n.seen[:0], false
	if n.lost == unserved {
		n.lost = untold
	}
	for _, l := range n.lives { //pawl:unordered each by itself
		l.leads, l.damaged, l.leftDamaged, l.found = false, false, l.damaged, ""
		if !c.lone() {
			l.highWatermark, l.epoch = 0, 0
		}
	}
}

// Wiped says that a node has another disk, which is empty.
func (c *Checker) Wiped(node int) {
	n := c.nodes[node]
	for id := range n.lives { //pawl:unordered whether there is one
		c.Gone = c.Gone || !c.lone() && c.bereft(n, id)
	}
	n.lives = map[storage.LogID]*life{}
	n.lost, n.altered = untold, false
	c.Losses++
}

// Unsynced says that what a node has not synced may be lost: the power went, or a sync
// has failed.
func (c *Checker) Unsynced(node int) { c.nodes[node].unsynced = true }

// shorten lets a log end where it was found to, if that is the power's doing.
func (c *Checker) shorten(n *node, l *life, end record.Offset) {
	if n.unsynced && l.ghost.shorten(end) {
		c.Shortened++
		l.short, n.cutShort = true, true
		l.highWatermark, l.committed = min(l.highWatermark, end), min(l.committed, end)
		if l.hashedAt > end {
			l.hashedAt = -1
		}
	}
}

// Serves says that a node serves: the cluster knows its process.
func (c *Checker) Serves(node int) {
	n := c.nodes[node]
	if n.cutShort = false; n.lost == untold && !c.BeforeRecovery(n.image) {
		n.lost = whole
	}
}

// Recovered looks at what a node found on its disk. clean says that the process
// before it stopped in good order, perhaps that it was at it.
func (c *Checker) Recovered(node int, r *storage.Recovered, clean, perhaps bool) {
	n := c.nodes[node]
	if r.Clean && !clean && !perhaps {
		c.Violate("unclean shutdown is detected", "the store reports a clean shutdown")
	}
	clean = clean && !n.waited // for a log that the disk did not give: then nothing is written down at the end
	n.waited = slices.ContainsFunc(r.Logs, func(l storage.RecoveredLog) bool { return l.Unread })
	for i := range r.Logs {
		l := &r.Logs[i]
		if n.altered && n.lives[l.ID] == nil { // from a copy of an earlier disk
			n.life(l.ID).unknown = true
		}
		was, end := n.life(l.ID), l.View.End()
		was.leftDamaged, was.wasCut = false, false
		p := history.Partition{Topic: was.topic, Index: l.ID.Partition}
		if l.Damage != nil {
			if c.damaged(n, p, l.Damage.Error()); n.lost == unserved {
				n.lost = untold
			}
		}
		// An incomplete log can be repaired, and a salvaged prefix continued.
		if mark, _ := l.SalvageMark(); l.Damage != nil && !l.Incomplete && !(mark.Prefix && was.unknown) {
			if !l.Unread { // else the next process may find all of it
				was.ghost.cut(end)
			}
			was.cutting = nil
			continue
		}
		if was.unknown {
			c.relearn(n, l.ID, l.View)
			c.matches(n, l.ID, was, 0)
		}
		if acked := c.log(p).acked; c.lone() && !c.loose[p] && end < acked {
			c.Violate("acknowledged records survive a crash", "%s: log end is %d, acknowledged is %d", p, end, acked)
		}
		c.cutLate(n, l.ID, l.View.Start(), end)
		c.shorten(n, was, end)
		if end < was.committed {
			c.Violate("committed records survive a crash", "%s: log end is %d, high watermark was %d", p, end, was.committed)
		}
		first := len(was.ghost.entries)
		if what := was.ghost.recovered(l.View.Start(), end); what != "" {
			c.Violate("synced records survive a crash", "%s on node %d: %s", p, n.id, what)
		}
		c.matches(n, l.ID, was, first)
		if l.View.Start() > was.ghost.start {
			c.raised(n, l.ID, l.View.Start())
		}
		c.audit(n, l.ID, l.View)
		hash, err := partition.Replayed(l)
		switch {
		case err != nil:
			c.Violate("producer state can be replayed", "%s: %v", p, err)
		case end == was.hashedAt && hash != was.producers && end > 0 && c.Host.ProducerExpiryMillis == 0:
			c.Violate("replayed producer state matches live state", "%s at %d: %#x, was %#x", p, end, hash, was.producers)
		}
	}
	c.missing(n, r)
	n.unsynced, n.abrupt = false, !r.Clean
	if clean && !r.Clean && !c.Rotten && !n.altered {
		c.Violate("clean shutdown is detected", "the store reports an unclean shutdown")
	}
	if clean && r.Groups > 0 && !c.Rotten && !n.altered {
		c.Violate("a clean start replays nothing", "%d groups of %d bytes", r.Groups, r.Bytes)
	}
}

// reset looks at a log that begins anew.
func (c *Checker) reset(n *node, j job.Reset, epoch record.LeaderEpoch) {
	l := n.life(j.Log)
	if may := c.deletable(l.name(j.Log)); j.Start > may {
		c.Violate("no unrequested deletion", "%s on node %d: reset to %d, but deletion was requested only below %d", l.name(j.Log), n.id, j.Start, may)
	}
	if m := c.model(j.Log); m == nil || !m.MayNeedRecopy(l.ghost.end()) {
		c.severed(n, j.Log, j.Start, epoch) // what is before is deleted where the leader is
	}
	c.log(l.name(j.Log)).rebuilt = true
	l.ghost, l.unknown = ghost{start: j.Start, origin: j.Start}, false
	t := c.truth(j.Log)
	l.era = t.eraOf(epoch)
	l.ghost.base = chainAt(t.eras[l.era].committed, 0, j.Start)
	if i, _ := find(t.eras[l.era].committed, j.Start); i > 1 {
		l.ghost.beforeOrigin = t.eras[l.era].committed[i-2].chain
	}
	l.highWatermark, l.committed, l.logStart, l.hashedAt = 0, 0, 0, -1
	c.candidates(j.Log, l.name(j.Log))
}

// cutLate looks at a log that was found, and that the process before may have cut
// without having been told.
func (c *Checker) cutLate(n *node, id storage.LogID, start, end record.Offset) {
	l := n.life(id)
	for _, cut := range l.cutting {
		l.damaged = cut.damaged
		switch j := cut.job.(type) {
		case job.Truncate:
			if end < l.ghost.end() && end >= j.End {
				c.cut(n, id, end, cut.epoch)
			}
		case job.Reset:
			if end < l.ghost.end() || end == j.Start {
				c.reset(n, j, cut.epoch)
			}
		}
	}
	l.cutting, l.damaged = nil, false
	if l.deleting && !l.ghost.lives(start, end) {
		l.deleted()
	}
	l.deleting = false
}

// deleted forgets what a log has held. What is on its way to it is for the next
// of that name.
func (l *life) deleted() {
	l.ghost = ghost{flying: l.ghost.flying}
	l.committed, l.hashedAt, l.deleting = 0, -1, false
}

// missing looks for logs that are gone.
func (c *Checker) missing(n *node, r *storage.Recovered) {
	found := map[storage.LogID]bool{}
	for i := range r.Logs {
		found[r.Logs[i].ID] = true
	}
	for id, l := range n.lives { //pawl:unordered any of them is a violation
		if found[id] {
			continue
		}
		c.shorten(n, l, 0)
		if len(l.ghost.entries)+int(l.ghost.start) > 0 && !l.deleting && n.lost == whole && !l.unknown && !c.Rotten {
			c.Violate("synced records survive a crash", "%s on node %d is gone; its end was %d", l.name(id), n.id, l.ghost.end())
		}
		l.unknown, l.logStart = false, 0
		l.cutting = nil // nor is what was to be done with it any more
		l.deleted()
		l.ghost.flying = nil // of a process that is no more
	}
	if !c.lone() {
		return
	}
	for _, p := range slices.SortedFunc(maps.Keys(c.parts), history.Partition.Compare) { //pawl:total-order keys of a map are unique
		there := slices.ContainsFunc(r.Logs, func(l storage.RecoveredLog) bool { return l.ID.Partition == p.Index && n.life(l.ID).topic == p.Topic })
		if acked := c.parts[p].acked; acked > 0 && !there && !c.loose[p] && c.Damage[p] == "" {
			c.Violate("acknowledged records survive a crash", "%s is gone; acknowledged was %d", p, acked)
		}
	}
}
