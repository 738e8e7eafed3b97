package repair

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// minReportVerifyInterval is the least time between the verifications that followers' reports cause.
// Reports in between are dropped; a follower repeats its report with every failed fetch.
const minReportVerifyInterval = 250 * time.Millisecond

// source reads and verifies local logs for other replicas. It takes three kinds of message:
//
//   - RepairRead requests a copy of a range of batches, with which the peer repairs its log.
//   - RepairVerify requests the verification of the next part of the log.
//   - RepairReport says that a follower has fetched corrupt batches. It causes an inspection, and has no
//     reply.
//
// It runs at most one job for each peer's requests, and one for the reports of all.
type source struct {
	*local.Catalog
	repairer *Repairer
	requests []*wire.Repair // with an outstanding job
	reportAt clock.Instant  // when the next report is accepted
}

// handle starts the job for a peer's request or report. It drops the message if the job limit is reached or
// the log is unavailable; the peer repeats it.
func (s *source) handle(msg *wire.Repair, at local.EventTime, out *local.Output) {
	p := s.Partition(msg.Log)
	isReport := msg.Kind == wire.RepairReport
	for _, other := range s.requests {
		otherIsReport := other.Kind == wire.RepairReport
		if otherIsReport == isReport && (isReport || other.Node == msg.Node) {
			return
		}
	}
	tooSoon := isReport && at.Now < s.reportAt
	if s.Events.Draining || p == nil || p.Truncating || tooSoon {
		return
	}

	// A salvaged log may have gaps in place of lost records, which must not spread. A log with known corruption cannot
	// pass a verification, although it may still supply an intact range.
	mayHaveGaps := IsSalvaged(p) && !salvageMark(p).Prefix
	failsVerification := msg.Kind != wire.RepairRead && p.IsRepairing()
	if mayHaveGaps || failsVerification {
		s.reply(msg, wire.Repair{Kind: wire.RepairCorrupt}, out)
		return
	}
	if isReport {
		assert.Reached("partition: reported offset verified")
		s.reportAt = at.Now.Add(minReportVerifyInterval)
	}
	s.requests = append(s.requests, msg)
	ticket := s.Events.Await(func(res job.Result, at local.EventTime, out *local.Output) { s.complete(msg, p, res, at, out) })
	if msg.Kind == wire.RepairRead {
		out.Jobs = append(out.Jobs, job.ReadCopy{Ticket: ticket, Log: msg.Log, View: p.View, From: msg.From, To: msg.To})
	} else {
		out.Jobs = append(out.Jobs, job.Inspect{Ticket: ticket, Log: msg.Log, View: p.View, From: msg.From})
	}
}

// complete replies to a request whose job has finished. Corruption that the job has found starts a repair here too.
func (s *source) complete(req *wire.Repair, p *local.Partition, res job.Result, at local.EventTime, out *local.Output) {
	s.requests = slices.DeleteFunc(s.requests, func(other *wire.Repair) bool { return other == req })
	corrupt := IsCorruption(res.Err)
	if !p.IsOpen() || p.Truncating || (res.Err != nil && !corrupt) {
		return // the requester times out and asks again
	}
	// An inspection has located the corruption. A read has not, so its whole range is suspect, unless a
	// repair is already under way.
	if corrupt && req.Kind != wire.RepairRead {
		s.repairer.addSuspect(p, suspectRange{from: res.Repair.From, to: res.Repair.From + 1}, res.Err, at)
	} else if corrupt && !p.IsRepairing() {
		s.repairer.addSuspect(p, suspectRange{from: req.From, to: req.To}, res.Err, at)
	}
	switch {
	// A read that met corruption may still have intact batches to send.
	case corrupt && len(res.Copy.Batches) == 0:
		s.reply(req, wire.Repair{Kind: wire.RepairCorrupt}, out)
	case req.Kind == wire.RepairRead:
		s.reply(req, wire.Repair{Kind: wire.RepairCopy, Copy: res.Copy}, out)
	default:
		// From is where the verification continues, and To is the log end offset.
		s.reply(req, wire.Repair{Kind: wire.RepairVerified, From: res.Repair.Next, To: p.View.End()}, out)
	}
}

// reply sends m in reply to req, unless that is a report.
func (s *source) reply(req *wire.Repair, m wire.Repair, out *local.Output) {
	if req.Kind != wire.RepairReport {
		m.Node = s.Node.Self
		m.ID = req.ID
		m.Log = req.Log
		out.Repairs = append(out.Repairs, local.RepairTo{To: req.Node, Req: &m})
	}
}
