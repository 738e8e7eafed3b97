package explore

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file stands in for broker/partition and the disk. Each method names the code that it follows.

// A replica's clock always reads now, so states that differ only by a shift in time are equal. A timeout moves the
// times in the state back instead, and those that are then in the past become longAgo.
const (
	now     = clock.Instant(time.Hour)
	longAgo = clock.Instant(time.Minute)

	// Both are shorter than a lease, so that safety cannot rest on them.
	maxLag       = 100 * time.Millisecond
	retryBackoff = 100 * time.Millisecond
)

// A node is the state of one broker.
type node struct {
	id      metadata.NodeID
	view    viewID // the metadata that it has applied
	replica replica.Replica
	log     []entry // includes unsynced records
	corrupt bool
	// truncateTo is the log end after the pending truncation, or -1.
	truncateTo record.Offset
	// savedHighWatermark survives a crash.
	savedHighWatermark record.Offset
	// formerLog is the log before its last truncation, which a restored disk may bring back.
	formerLog []entry
	// sent is the latest progress report, proposal or rejection that is still in the network. One that is replaced, or
	// that is never delivered, is lost.
	sent message
}

// A process is a node while it handles one input.
type process struct {
	*node
	env   *view
	out   replica.Output
	reply message
	acked []acknowledgement
	// leasesEnded is true if a timeout took at least as long as a lease.
	leasesEnded bool
}

type acknowledgement struct {
	offset record.Offset
	value  uint8
}

// shared returns what the replica knows about the brokers.
func (p *process) shared() *replica.Node {
	return &replica.Node{Self: p.id, Epoch: p.env.brokers[p.id-1].Epoch, Brokers: p.env.brokers, MaxLag: maxLag, Retry: retryBackoff}
}

// finish follows Table.applyReplicaOutput. before is the high watermark before the input.
func (p *process) finish(before record.Offset) {
	r, shared := &p.replica, p.shared()
	for _, done := range p.out.Done {
		if done.Err == nil {
			p.acked = append(p.acked, acknowledgement{done.Base, uint8(done.Ticket)})
		}
	}
	if p.corrupt {
		return
	}
	if proposed := p.out.Propose; proposed != nil {
		p.sent = message{kind: proposal, from: p.id, brokerEpoch: shared.Epoch, leaderEpoch: proposed.LeaderEpoch, partitionEpoch: proposed.Epoch, isr: proposed.ISR}
		p.sent.declares, p.sent.maxBehind = proposed.Declares, proposed.MaxBehind
	}
	if durable, ok := r.Progress(shared, now); ok {
		p.sent = message{kind: progressReport, from: p.id, to: r.Leader(), brokerEpoch: shared.Epoch, leaderEpoch: r.Epoch(), offset: durable}
	}
	// This follows committedOldTail.
	hw := r.HighWatermark()
	if hw > before && hw == r.LogEnd() && r.EpochOf(hw-1) < r.Epoch()-1 && (!r.Following() || r.Position(now).HighWatermark == hw) {
		p.savedHighWatermark = hw
	}
}

// start begins a new process with the given log. It has no role until it applies the metadata with its registration.
func (p *process) start(log []entry) {
	saved := min(p.savedHighWatermark, record.Offset(len(log)))
	if !hasPrefix(p.log, log) {
		saved = 0
	}
	*p.node = node{id: p.id, view: p.view, log: log, corrupt: p.corrupt, truncateTo: -1, savedHighWatermark: saved, formerLog: p.formerLog}
	p.replica = *replica.New(0, record.Offset(len(log)), saved, epochsOf(log))
}

func epochsOf(log []entry) (epochs []replica.EpochStart) {
	for i, e := range log {
		if i == 0 || e.epoch != log[i-1].epoch {
			epochs = append(epochs, replica.EpochStart{Epoch: record.LeaderEpoch(e.epoch), Start: record.Offset(i)})
		}
	}
	return epochs
}

// syncedLog returns the records that survive a crash.
func (n *node) syncedLog() []entry { return n.log[:min(int(n.replica.OnDisk()), len(n.log))] }

// apply follows Table.SetBrokers, Table.Assign and Table.Configure.
func (p *process) apply(v *view) {
	r, state := &p.replica, v.partition
	p.view, p.env = v.id, v
	if r.UnderReplicated() {
		r.Wake(p.shared(), now, &p.out)
	}
	if state.LeaderEpoch != r.Epoch() || state.Leader != r.Leader() || r.Leading() && state.Epoch != r.PartitionEpoch() {
		p.sent, p.out.Propose = message{}, nil // from here on, only a late copy can arrive
	}
	r.Assigned(&replica.PartitionState{
		Leader: state.Leader, LeaderEpoch: state.LeaderEpoch, Epoch: state.Epoch, Replicas: state.Replicas, ISR: state.ISR, ELR: state.ELR,
		MinISR: v.minISR, Recovering: state.Recovering, Quorum: state.Quorum, QuorumCommit: v.quorumCommit,
	}, p.shared(), now, &p.out)
	r.SetQuorumCommit(v.quorumCommit, p.shared(), now, &p.out)
}

func newBatch() record.Batch { return record.NewBuilder().Append(0, nil, nil).Build(record.Options{}) }

// produce appends a record with acks=all, which followers may fetch at once.
func (p *process) produce(value uint8) {
	b := newBatch()
	if _, err := p.replica.Produce(b, replica.AcksAll, replica.Ticket(value)); err == nil {
		p.log = append(p.log, entry{uint8(b.LeaderEpoch()), value})
		p.replica.MakeVisible(b.NextOffset())
	}
}

// completeWrite completes the oldest append or, after all of them, the truncation.
func (p *process) completeWrite() {
	if p.truncateTo < 0 || p.replica.InFlight() > 1 {
		p.replica.AppendSynced(now, &p.out)
		if p.replica.Following() {
			p.replica.Wake(p.shared(), now, &p.out) // it ends a pause that waited for the sync
		}
		return
	}
	end := p.truncateTo
	if !p.corrupt {
		p.formerLog = slices.Clone(p.log)
	}
	p.log, p.truncateTo, p.corrupt = p.log[:end], -1, false
	p.savedHighWatermark = min(p.savedHighWatermark, end)
	p.replica.Truncated(0, end, epochsOf(p.log), &p.out)
}

// timeOut lets all of a leader's timers expire, including that of its request to the controller. l is the layout of a node.
func (p *process) timeOut(l layout) {
	r := &p.replica
	p.sent = message{}
	r.HandleProposalOutcome(&replica.Proposal{LeaderEpoch: r.Epoch(), Epoch: r.PartitionEpoch()}, replica.ProposalUnanswered, p.shared(), now, &p.out)

	// If the leader would remove a follower sooner than a lease ends, no lease needs to have ended.
	var early replica.Output
	clone(l, p.node, nil).replica.Wake(p.shared(), now.Add(controller.LongestLease-1), &early)
	p.leasesEnded = early.Propose == nil || !slices.ContainsFunc(p.env.partition.ISR, func(id metadata.NodeID) bool {
		return !slices.ContainsFunc(early.Propose.ISR, func(m replica.Member) bool { return m.Node == id })
	})

	*p.node = *clone(l, p.node, func(t clock.Instant) clock.Instant {
		if t <= 0 || t == clock.Never {
			return t
		}
		return longAgo
	})
	r.Wake(p.shared(), now, &p.out)
}

// fetchRequest follows follower.updatePosition.
func (p *process) fetchRequest() message {
	r := &p.replica
	if !r.Following() || r.Position(now).Paused {
		return message{}
	}
	pos := r.Position(now)
	if p.corrupt {
		pos.Offset, pos.Last = corruptOffset, record.NoEpoch
	}
	return message{
		kind: fetchRequest, from: p.id, to: r.Leader(), brokerEpoch: p.shared().Epoch, leaderEpoch: r.Epoch(),
		offset: pos.Offset, last: replica.EpochStart{Epoch: pos.Last},
	}
}

// heartbeat returns what the broker has to tell the controller. It follows Repairer.ReportOffline and
// candidacies.report, but reports every log of a leaderless partition, and lets the controller choose.
func (p *process) heartbeat() message {
	r := &p.replica
	m := message{from: p.id, brokerEpoch: p.shared().Epoch}
	switch {
	case p.corrupt && p.env.isElectable(p.id):
		m.kind, m.partitionEpoch = damageReport, r.PartitionEpoch()
	case !p.corrupt && r.Leader() == metadata.NoNode && r.InFlight() == 0:
		m.kind, m.leaderEpoch, m.offset, m.highWatermark = logReport, r.Epoch(), r.LogEnd(), r.HighWatermark()
		m.last.Epoch = record.NoEpoch
		if epochs := r.Epochs(); len(epochs) > 0 {
			m.last = epochs[len(epochs)-1]
		}
	default:
		return message{}
	}
	return m
}

// receive handles a message. It reports false if the broker ignores it.
func (p *process) receive(m *message) bool {
	r := &p.replica
	switch m.kind {
	case fetchRequest:
		return !p.corrupt && p.serveFetch(m)
	case progressReport:
		report := replica.Report{Node: m.from, BrokerEpoch: m.brokerEpoch, LeaderEpoch: m.leaderEpoch, Durable: m.offset}
		return r.HandleProgress(report, p.shared(), now, &p.out)
	case rejection:
		p.sent = message{}
		r.HandleProposalOutcome(&replica.Proposal{LeaderEpoch: m.leaderEpoch, Epoch: m.partitionEpoch}, replica.ProposalRejected, p.shared(), now, &p.out)
		return true
	}
	// The fetcher passes on only a response to this process, for its current position.
	wanted := p.fetchRequest()
	if wanted.kind == noMessage || wanted.brokerEpoch != m.brokerEpoch || wanted.offset != m.offset || wanted.last != m.last {
		return false
	}
	return r.FetchesFrom(m.from, m.leaderEpoch) && p.handleFetched(m)
}

// serveFetch follows reader.checkFollower.
func (p *process) serveFetch(m *message) bool {
	r := &p.replica
	if r.CheckLeader(m.leaderEpoch) != nil || !r.IsCurrentFollower(m.from, m.brokerEpoch, p.shared()) {
		return false
	}
	reply := *m
	reply.from, reply.to = p.id, m.from
	if m.offset == corruptOffset {
		if r.HandleCorruptLog(m.from, m.brokerEpoch, p.shared(), now, &p.out) {
			p.reply, p.reply.kind = reply, mayDiscardLog
		}
		return true
	}
	switch match, divergence := r.CheckDivergence(m.offset, m.last.Epoch); match {
	case replica.LogMatchUnknown:
		return false
	case replica.LogDiverges:
		reply.kind, reply.divergence = fetchDiverges, divergence
	default:
		r.HandleFetch(m.from, m.offset)
		reply.kind, reply.highWatermark = fetchedRecords, r.HighWatermark()
		reply.records = slices.Clone(p.log[m.offset:min(m.offset+1, r.VisibleEnd())])
		// A stream goes on as if the follower had fetched again, although the record may never arrive.
		if r.MayStream(m.from) {
			r.HandleFetch(m.from, r.VisibleEnd())
		}
	}
	p.reply = reply
	return true
}

// handleFetched follows follower.handleResponse. It leaves out follower.retainCommitted, which would hide a violation.
func (p *process) handleFetched(m *message) bool {
	r := &p.replica
	switch m.kind {
	case mayDiscardLog:
		if p.env.isElectable(p.id) {
			return false
		}
		r.Reset()
		p.truncateTo = 0
	case fetchDiverges:
		end, _, err := r.Diverged(m.divergence)
		if err != nil {
			return false
		}
		p.truncateTo = end
	default:
		r.MarkMatched(m.highWatermark, &p.out)
		for _, e := range m.records {
			b := newBatch()
			b.Assign(m.offset, record.LeaderEpoch(e.epoch))
			if r.AppendFetched([]record.Batch{b}) == nil {
				p.log = append(p.log, e)
			}
		}
	}
	return true
}

// String describes the node for a counterexample.
func (n *node) String() string {
	r := &n.replica
	role := "no leader"
	if r.Leading() {
		role = "leader"
	} else if r.Following() {
		role = fmt.Sprint("follows ", r.Leader())
	}
	log := formatLog(n.syncedLog())
	if unsynced := n.log[len(n.syncedLog()):]; len(unsynced) > 0 {
		log += "(" + formatLog(unsynced) + ")"
	}
	text := fmt.Sprintf("%s, epoch %d\n[%s] hw %d", role, r.Epoch(), log, r.HighWatermark())
	if n.corrupt {
		text += " corrupt"
	}
	return text
}
