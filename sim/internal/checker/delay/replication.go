package delay

import (
	"cmp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkReplication bounds the time in which each partition commits, and its followers learn of that or catch up.
func (c *checker) checkReplication() {
	image := c.Check.Newest()
	for topic := range image.AllTopics() {
		isCounted := topic.Name == cluster.MainTopic && c.FaultsActive && c.samples%idleSamples == 0
		for p := range image.Partitions(topic.ID) {
			isArmed := c.checkPartition(topic, p)
			if isCounted {
				c.countArmed(p, isArmed)
			}
		}
	}
}

// status returns the state of a node's replica, or false if it cannot serve. If the node runs but the replica is not
// open, is corrupt or has a full directory, it also records a disturbance of the partition.
func (c *checker) status(node metadata.NodeID, p *metadata.Partition) (status partition.Glance, ok bool) {
	if node == metadata.NoNode {
		return status, false
	}
	m := c.Machine(node)
	if !m.Serving() {
		return status, false
	}
	status, ok = m.Node.Table().Glance(logOf(p))
	isFull := m.DiskWasFull && c.Check.Newest().DirState(node, p.Topic, p.Index).Full
	if !ok || isFull || status.Damage != nil || status.Repairing {
		recovery := faultRecovery
		if !ok && !c.Check.Newest().Offline(node, p) {
			recovery = c.openingRecovery(m)
		}
		c.disturbPartition(p, recovery)
		c.logsActive = true
		return status, false
	}
	return status, true
}

// openingRecovery returns the recovery time of a replica that has yet to open, which counts as a change. On a node with
// several disks it waits for the quorum to record its directory, so a fault there lets its followers' backoff grow.
func (c *checker) openingRecovery(m *cluster.Machine) time.Duration {
	if m.DiskCount() > 1 && c.controllerQuiet(m) > c.now() {
		return faultRecovery
	}
	return changeRecovery
}

// observeCorruptionReport notes that a follower has fetched batches that a fault has corrupted. The leader's repair may
// be too short for status to see it. The follower pauses for as long as it has been fetching such batches.
func (c *checker) observeCorruptionReport(m *cluster.Machine, req *broker.Request) {
	report, ok := req.Body.(*wire.Repair)
	if !ok || report.Kind != wire.RepairReport || !m.Corrupted {
		return
	}
	since, now := cmp.Or(c.corruptFetches[report.Log].since, c.now()), c.now()
	pause := min(changeRecovery+withDrift(now.Sub(since)), faultRecovery)
	c.corruptFetches[report.Log] = corruptFetches{since: since, pausedUntil: now.Add(pause)}
}

// checkPartition checks that the leader commits its records, and that the ISR learns its high watermark and log start
// offset. The other replicas must catch up. It reports whether checkAvailability applies.
func (c *checker) checkPartition(topic *metadata.Topic, p *metadata.Partition) (isArmed bool) {
	leader, ok := c.status(p.Leader, p)
	if !ok {
		return false
	}
	var following nodeSet
	key := func(what string, node metadata.NodeID) waitKey {
		return waitKey{check: "replication is not delayed", what: what, node: node, log: leader.Log}
	}
	quiet := func() clock.Instant { return c.partitionQuiet(p) }
	limit := c.roundTrip()
	c.advancing(key("records are not committed", p.Leader), int64(leader.HighWatermark), commitGoal(&leader), limit, quiet)
	for _, node := range p.Replicas {
		if node == p.Leader {
			continue
		}
		follower, ok := c.status(node, p)
		if ok && (follower.InSync || !slices.Contains(p.ISR, node)) && follower.LeaderEpoch == leader.LeaderEpoch {
			following |= setOf(node)
		}
		switch {
		case !ok:
		case slices.Contains(p.ISR, node):
			c.advancing(key("a follower lacks the high watermark", node), int64(follower.HighWatermark), int64(leader.HighWatermark), limit, quiet)
			startKey := key("a follower lacks the log start offset", node)
			c.advancing(startKey, int64(follower.LogStart), int64(leader.LogStart), limit, func() clock.Instant { return c.logStartQuiet(p, node) })
		case mustCatchUp(p, node):
			c.checkCatchUp(key("a follower does not catch up", node), topic, p, &follower, &leader)
		}
	}
	return c.checkAvailability(c.Machine(p.Leader), &leader, following)
}

// commitGoal returns the offset that a leader must commit within one round. A fetch ends with its segment, so a burst
// that fills many small segments takes more rounds.
func commitGoal(leader *partition.Glance) int64 {
	const segmentsPerRound = 4
	if leader.LogEnd-leader.HighWatermark > segmentsPerRound {
		count := 0
		for s := range leader.View.Segments() {
			if s.Next <= leader.HighWatermark {
				continue
			}
			if count++; count == segmentsPerRound {
				return int64(s.Next)
			}
		}
	}
	return int64(leader.LogEnd)
}

// awaitsConfirmation reports whether a follower has records that its leader lacks after an unverified election. It keeps
// them, and stays out of the ISR, until an operator confirms the leader.
func awaitsConfirmation(p *metadata.Partition, follower, leader *partition.Glance) bool {
	last := record.NoEpoch
	for _, e := range follower.Epochs {
		if e.Start < follower.LogEnd {
			last = e.Epoch
		}
	}
	// The leader's records of that epoch end where its next epoch starts.
	end := leader.LogEnd
	if i := slices.IndexFunc(leader.Epochs, func(e replica.EpochStart) bool { return e.Epoch > last }); i >= 0 {
		end = leader.Epochs[i].Start
	}
	leaderHasEpoch := slices.ContainsFunc(leader.Epochs, func(e replica.EpochStart) bool { return e.Epoch == last })
	return p.MayHaveLost(last) && (end < follower.LogEnd || !leaderHasEpoch)
}

// mustCatchUp is false for a replica that a cancelled or replaced reassignment has abandoned outside the ELR.
func mustCatchUp(p *metadata.Partition, node metadata.NodeID) bool {
	abandoned := slices.Contains(p.Adding, node) && slices.Contains(p.Removing, node)
	return !abandoned || slices.Contains(p.ELR, node)
}

// checkCatchUp checks that a replica outside the ISR keeps copying, and then joins the ISR.
func (c *checker) checkCatchUp(key waitKey, topic *metadata.Topic, p *metadata.Partition, follower, leader *partition.Glance) {
	waitedUntil := c.sampleRescue(p, key.node)
	quiet := func() clock.Instant {
		quiet := max(c.replicasQuiet(p), c.quorumQuiet(p.Leader, key.node), c.nodesQuiet(p.Leader, key.node))
		if waitedUntil > 0 {
			c.allow(exempt.DelayRescue, afterRescue(quiet, waitedUntil))
		}
		if awaitsConfirmation(p, follower, leader) {
			c.allow(exempt.DelayConfirmation, c.now())
		}
		c.allowThrottle(topic, p)
		return quiet
	}
	if follower.LogEnd < leader.HighWatermark {
		// Any progress is enough, so the goal is one more offset.
		c.advancing(key, int64(follower.LogEnd), int64(follower.LogEnd)+1, 2*c.roundTrip(), quiet)
		return
	}
	key.what = "a follower does not join the ISR"
	c.waiting(key, 2*c.roundTrip()+fetchWait, quiet)
}

// fetchWait is the default of replica.fetch.wait.max.ms.
const fetchWait = 500 * time.Millisecond
