package partition

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// minReportVerifyInterval is the least time between the verifications that followers' reports cause.
// Reports in between are dropped; a follower repeats its report with every failed fetch.
const minReportVerifyInterval = 250 * time.Millisecond

// RepairTo is a repair message with its recipient.
type RepairTo struct {
	To  metadata.NodeID
	Req *wire.Repair
}

// repairSource reads and verifies local logs for other replicas. It takes three kinds of message:
//
//   - RepairRead requests a copy of a range of batches, with which the peer repairs its log.
//   - RepairVerify requests the verification of the next part of the log.
//   - RepairReport says that a follower has fetched corrupt batches. It causes an inspection, and has no
//     reply.
//
// It runs at most one job for each peer's requests, and one for the reports of all.
type repairSource struct {
	table     *Table
	requests  []peerRequest // with an outstanding job
	reportAt  clock.Instant // when the next report is accepted
	refetches refetchTable  // finds consumers that are stuck at an offset; see refetch.go
}

type peerRequest struct {
	*wire.Repair
	ticket    job.Ticket
	partition *Partition
}

func init() {
	handlers.Register(api.Repair, func(t *Table, _ wire.Caller, r *wire.Request, at Moment, out *Out) {
		m := r.Body.(*wire.Repair)
		switch {
		// RepairReport, RepairRead and RepairVerify have the lowest numbers. The other kinds are replies to
		// this broker's own repair.
		case m.Kind <= wire.RepairVerify:
			t.repairSource.handle(m, at, out)
		case t.repairer.attempt != nil:
			t.repairer.attempt.handleReply(m, at, out)
		}
	})
}

// handle starts the job for a peer's request or report. It drops the message if the job limit is reached or
// the log is unavailable; the peer repeats it.
func (s *repairSource) handle(msg *wire.Repair, at Moment, out *Out) {
	t := s.table
	p := t.partition(msg.Log)
	isReport := msg.Kind == wire.RepairReport
	// A report is dropped if another report has a job, and a request if one of the same peer has.
	for _, other := range s.requests {
		otherIsReport := other.Kind == wire.RepairReport
		if otherIsReport == isReport && (isReport || other.Node == msg.Node) {
			return
		}
	}
	tooSoon := isReport && at.Now < s.reportAt
	if t.maintenance.stopped || p == nil || p.truncating || tooSoon {
		return
	}

	// Two cases get RepairCorrupt at once. A log that `pawl recover logs` has rebuilt (salvaged) may have gaps in place
	// of lost records, which must not spread; Prefix says that it lacks no offset before its end. And a log with known
	// corruption cannot pass a verification, although it may still supply an intact range.
	mayHaveGaps := p.isSalvaged() && !p.salvageMark().Prefix
	failsVerification := msg.Kind != wire.RepairRead && p.corruption() != nil
	if mayHaveGaps || failsVerification {
		s.reply(msg, wire.Repair{Kind: wire.RepairCorrupt}, out)
		return
	}
	if isReport {
		assert.Reached("partition: reported offset verified")
		s.reportAt = at.Now.Add(minReportVerifyInterval)
	}
	t.lastTicket++
	s.requests = append(s.requests, peerRequest{msg, t.lastTicket, p})
	if msg.Kind == wire.RepairRead {
		out.Jobs = append(out.Jobs, job.ReadCopy{Ticket: t.lastTicket, Log: msg.Log, View: p.view, From: msg.From, To: msg.To})
	} else {
		out.Jobs = append(out.Jobs, job.Inspect{Ticket: t.lastTicket, Log: msg.Log, View: p.view, From: msg.From})
	}
}

// jobDone takes the result of a job, and reports whether it was for a peer. Corruption that the job
// has found starts a repair here too.
func (s *repairSource) jobDone(ticket job.Ticket, res job.Result, at Moment, out *Out) bool {
	for i, req := range s.requests {
		if req.ticket == ticket {
			s.requests = append(s.requests[:i:i], s.requests[i+1:]...)
			s.complete(req, res, at, out)
			return true
		}
	}
	return false
}

// complete replies to a request whose job has finished.
func (s *repairSource) complete(req peerRequest, res job.Result, at Moment, out *Out) {
	t, p := s.table, req.partition
	corrupt := isCorruption(res.Err)
	if t.partition(req.Log) != p || p.truncating || (res.Err != nil && !corrupt) {
		return // the requester times out and asks again
	}
	// An inspection has located the corruption. A read has not, so its whole range is suspect, unless a
	// repair is already under way.
	if corrupt && req.Kind != wire.RepairRead {
		t.repairer.addSuspect(p, suspectRange{from: res.Repair.From, to: res.Repair.From + 1}, res.Err, at)
	} else if corrupt && p.corruption() == nil {
		t.repairer.addSuspect(p, suspectRange{from: req.From, to: req.To}, res.Err, at)
	}
	switch {
	// A read that met corruption may still have intact batches to send.
	case corrupt && len(res.Copy.Batches) == 0:
		s.reply(req.Repair, wire.Repair{Kind: wire.RepairCorrupt}, out)
	case req.Kind == wire.RepairRead:
		s.reply(req.Repair, wire.Repair{Kind: wire.RepairCopy, Copy: res.Copy}, out)
	default:
		// From is where the verification continues, and To is the log end offset.
		s.reply(req.Repair, wire.Repair{Kind: wire.RepairVerified, From: res.Repair.Next, To: p.view.End()}, out)
	}
}

// reply sends m in reply to req, unless that is a report.
func (s *repairSource) reply(req *wire.Repair, m wire.Repair, out *Out) {
	if req.Kind != wire.RepairReport {
		m.Node = s.table.node.Self
		m.ID = req.ID
		m.Log = req.Log
		out.Repairs = append(out.Repairs, RepairTo{req.Node, &m})
	}
}

// reportCorrupt tells the leader that a fetch from offset from returned corrupt batches. It reports the
// base offset of the last batch whose offset and epoch are plausible; the corruption is in that batch or
// just after it.
func (f *follower) reportCorrupt(p *Partition, from record.Offset, batches []record.Batch, out *Out) {
	// The cluster's feature level may be too low for repair messages.
	if !f.table.recoveryEnabled() {
		return
	}
	next, epoch := from, record.NoEpoch
	for _, b := range batches {
		if b.BaseOffset() != next || b.LeaderEpoch() < epoch || b.LeaderEpoch() > p.replica.Epoch() {
			break
		}
		from, next, epoch = next, b.NextOffset(), b.LeaderEpoch()
	}
	report := &wire.Repair{Node: f.table.node.Self, Kind: wire.RepairReport, Log: p.logID(), From: from}
	out.Repairs = append(out.Repairs, RepairTo{p.replica.Leader(), report})
}
