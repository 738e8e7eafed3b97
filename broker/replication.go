package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/fetcher"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file connects the partition table (n.partitionTable), which holds the local replicas, to other nodes.
// The table sends nothing itself. It appends what it wants sent to n.out, and the code here delivers that:
//   - A leader's proposals to change an ISR go to the active controller.
//   - A follower's progress, the offset up to which it has synced its log, goes to the partition's leader.
//   - The partitions to follow go to the fetcher, which sends the Fetch requests. The fetched records go back
//     to the table.
//
// replicationComponent and fetcherComponent implement the component interface (component.go), through which
// the node gives them their timers and the responses to their requests.

// replicationComponent sends the queued progress when the node wakes, and receives the controller's responses
// to ISR proposals.
type replicationComponent struct{ node *Node }

func (rc replicationComponent) nextWake() clock.Instant { return rc.node.cluster.progress.nextWake() }

func (rc replicationComponent) wake(clock.Instant) { rc.node.sendProgress() }

// flush does nothing, because Node.flushPartitions calls flushReplication when it drains the table's output.
func (rc replicationComponent) flush() bool { return false }

// handleResponse passes the controller's AlterPartition response, or the call's error, to the partitions that
// proposed the ISR changes.
func (rc replicationComponent) handleResponse(r PeerReply) {
	n := rc.node
	resp, _ := r.Response.(*kmsg.AlterPartitionResponse)
	n.cluster.pendingISRChanges.HandleResponse(n.partitionTable, uint64(r.Call), resp, r.Err, n.moment(), &n.out)
}

// flushReplication delivers the replication output in n.out. It reports whether that may have produced
// further output, in which case Node.flush drains all components again.
func (n *Node) flushReplication() bool {
	c, out := &n.cluster, &n.out
	busy := len(out.AlterISR)+len(out.Follow)+len(out.Progress) > 0
	// Each Follow tells the fetcher from which leader and offset to fetch a partition.
	for _, f := range out.Follow {
		c.fetcher.Follow(fetcher.Follow(f), n.env.Clock.Now())
	}
	n.queueProgress(out.Progress)
	// A check asks another replica whether it knows of a newer leader, so that this leader can confirm that
	// it still leads. A repair message asks for or carries the batches that a corrupt log has lost.
	for _, check := range out.Checks {
		n.sendOneWay(check.To, check.Req)
	}
	for _, m := range out.Repairs {
		n.sendOneWay(m.To, m.Req)
	}
	out.Follow, out.Progress = out.Follow[:0], out.Progress[:0]
	out.Checks, out.Repairs = nil, nil
	// Damaged lists corrupt logs, which can neither lead nor be in sync. The broker's heartbeats report them
	// to the controller.
	if len(out.Damaged) > 0 {
		busy = true
		c.membership.Damaged(out.Damaged, n.env.Clock.Now(), &c.membershipOut)
		out.Damaged = nil
	}
	// A candidacy describes the log of a replica that has restarted. The controller compares the candidacies
	// of a partition to elect its leader.
	if out.Candidacies != nil {
		busy = true
		c.membership.ReportCandidateLogs(out.Candidacies, n.env.Clock.Now(), &c.membershipOut)
		out.Candidacies = nil
	}

	// Send all ISR proposals in one AlterPartition request to the active controller. If there is none, they
	// fail at once.
	if proposals := out.AlterISR; len(proposals) > 0 {
		out.AlterISR = nil
		seq, req := c.pendingISRChanges.NewRequest(n.cfg.ID, c.membership.Epoch(), proposals)
		if leader := c.controller.Log().Leader(); leader != metadata.NoNode {
			n.call(replicationComponent{n}, leader, seq, req)
		} else {
			c.pendingISRChanges.HandleResponse(n.partitionTable, seq, nil, metadata.ErrNotController, n.moment(), out)
		}
	}
	return busy
}

// progressQueue batches the progress of this broker's followers until the node's next Wake event, which it
// requests immediately. The event loop delivers the results of all appends that shared a sync before that
// Wake, so each leader gets one message per sync instead of one per partition.
type progressQueue struct {
	pending []partition.ProgressTo
	epoch   metadata.BrokerEpoch // this broker's epoch when the entries of pending were queued
}

func (q *progressQueue) nextWake() clock.Instant {
	if len(q.pending) == 0 {
		return clock.Never
	}
	return 0 // in the past, so the Wake is due at once
}

// queueProgress adds to the queue. A message carries one broker epoch, so progress that was queued under
// an earlier epoch is sent first.
func (n *Node) queueProgress(progress []partition.ProgressTo) {
	q := &n.cluster.progress
	if epoch := n.cluster.membership.Epoch(); epoch != q.epoch {
		n.sendProgress()
		q.epoch = epoch
	}
	q.pending = append(q.pending, progress...)
}

// sendProgress empties the queue into one message for each leader.
func (n *Node) sendProgress() {
	q := &n.cluster.progress
	for _, r := range partition.GroupProgress(n.cfg.ID, q.epoch, q.pending) {
		n.sendOneWay(r.To, r.Req)
	}
	q.pending = q.pending[:0]
}

// fetcherComponent fetches from the leaders of the partitions that this broker follows.
type fetcherComponent struct{ node *Node }

func (fc fetcherComponent) nextWake() clock.Instant { return fc.node.cluster.fetcher.NextWake() }

func (fc fetcherComponent) wake(now clock.Instant) {
	c := &fc.node.cluster
	c.fetcher.Wake(now, &c.fetcherOut)
}

func (fc fetcherComponent) handleResponse(r PeerReply) {
	c := &fc.node.cluster
	fetched, _ := r.Response.(*wire.Fetched)
	c.fetcher.HandleResponse(r.From, uint64(r.Call), fetched, r.Err, fc.node.env.Clock.Now(), &c.fetcherOut)
}

// flush sends the fetcher's requests, and passes the partition data that it has received to the table.
func (fc fetcherComponent) flush() bool {
	n := fc.node
	c := &n.cluster
	out := c.fetcherOut
	c.fetcherOut = fetcher.Out{}
	for _, call := range out.Calls {
		n.call(fc, call.To, call.Seq, call.Req)
	}
	for _, r := range out.Received {
		n.partitionTable.Received(r.From, r.LeaderEpoch, &r.FetchedPartition, n.moment(), &n.out)
	}
	for _, l := range out.Lines {
		n.log(l.Level, l.Text, l.Attrs...)
	}
	return len(out.Calls)+len(out.Received)+len(out.Lines) > 0
}
