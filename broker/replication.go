package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/fetcher"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
)

// replicationComponent sends the partition table's ISR changes to the controller, and its follower
// progress to the partition leaders.
type replicationComponent struct{ node *Node }

func (rc replicationComponent) nextWake() clock.Instant { return rc.node.cluster.progress.nextWake() }

func (rc replicationComponent) wake(clock.Instant) { rc.node.sendProgress() }

// flush does nothing, because Node.flushPartitions calls flushReplication when it drains the table's output.
func (rc replicationComponent) flush() bool { return false }

// response passes the controller's AlterPartition response, or the call's error, to the partitions that
// proposed the ISR changes.
func (rc replicationComponent) response(r PeerReply) {
	n := rc.node
	resp, _ := r.Response.(*kmsg.AlterPartitionResponse)
	n.cluster.pendingISRChanges.Altered(n.table, uint64(r.Call), resp, r.Err, n.moment(), &n.out)
}

// flushReplication passes the table's replication output to the fetcher, the membership state machine
// (c.member), the controller and other brokers. It reports whether that may have produced further output, in
// which case Node.flush drains all components again.
func (n *Node) flushReplication() bool {
	c, out := &n.cluster, &n.out
	busy := len(out.AlterISR)+len(out.Follow)+len(out.Progress) > 0
	// Each Follow tells the fetcher from which leader and offset to fetch a partition.
	for _, f := range out.Follow {
		c.fetcher.Follow(fetcher.Follow(f), n.env.Clock.Now())
	}
	n.queueProgress(out.Progress)
	// Checks confirm that a leader still leads. Repairs copy damaged ranges of a log between replicas.
	for _, check := range out.Checks {
		n.send(check.To, check.Req)
	}
	for _, m := range out.Repairs {
		n.send(m.To, m.Req)
	}
	out.Follow, out.Progress, out.Checks, out.Repairs = out.Follow[:0], out.Progress[:0], nil, nil
	// The membership reports corrupt logs to the controller, since they can neither lead nor be in sync.
	if len(out.Damaged) > 0 {
		busy = true
		c.member.Damaged(out.Damaged, n.env.Clock.Now(), &c.memberOut)
		out.Damaged = nil
	}
	// Candidacies describe the logs of restarted replicas, which the controller compares to elect a
	// leader.
	if out.Candidacies != nil {
		busy = true
		c.member.ReportCandidacies(out.Candidacies, n.env.Clock.Now(), &c.memberOut)
		out.Candidacies = nil
	}
	// Ask builds one AlterPartition request for all ISR proposals, and Altered takes its outcome. The request
	// goes to the active controller, which is the leader of the metadata log. If there is none, the proposals
	// fail at once.
	if proposals := out.AlterISR; len(proposals) > 0 {
		out.AlterISR = nil
		seq, req := c.pendingISRChanges.Ask(n.cfg.ID, c.member.Epoch(), proposals)
		if leader := c.office.Log().Leader(); leader != metadata.NoNode {
			n.call(replicationComponent{n}, leader, seq, req)
		} else {
			c.pendingISRChanges.Altered(n.table, seq, nil, metadata.ErrNotController, n.moment(), out)
		}
	}
	return busy
}

// progressQueue holds a follower's synced offsets until the next Wake, which it schedules immediately. A
// host delivers the results of all appends that shared a sync before that Wake, so each leader gets one
// message per sync instead of one per partition.
type progressQueue struct {
	pending []partition.ProgressTo
	epoch   metadata.BrokerEpoch // under which they were queued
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
	if epoch := n.cluster.member.Epoch(); epoch != q.epoch {
		n.sendProgress()
		q.epoch = epoch
	}
	q.pending = append(q.pending, progress...)
}

// sendProgress empties the queue into one message for each leader.
func (n *Node) sendProgress() {
	q := &n.cluster.progress
	for _, r := range partition.Reports(n.cfg.ID, q.epoch, q.pending) {
		n.send(r.To, r.Req)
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

func (fc fetcherComponent) response(r PeerReply) {
	c := &fc.node.cluster
	fetched, _ := r.Response.(*wire.Fetched)
	c.fetcher.Answer(r.From, uint64(r.Call), fetched, r.Err, fc.node.env.Clock.Now(), &c.fetcherOut)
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
		n.table.Received(r.From, r.LeaderEpoch, &r.FetchedPartition, n.moment(), &n.out)
	}
	for _, l := range out.Lines {
		n.log(l.Level, l.Text, l.Attrs...)
	}
	return len(out.Calls)+len(out.Received)+len(out.Lines) > 0
}
