package txn

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/storage/record"
)

// processor is a simulated client that consumes, transforms and produces (KIP-447). It combines a transactional
// producer with a member of a consumer group. It keeps working while that member's heartbeats stall, so only the
// group coordinator can fence it.
type processor struct {
	*producer
	member *member.Member
}

// StartProcessor starts a processor of the input partitions that a member owns.
func (w *Workload) StartProcessor(cfg ProducerConfig, m *member.Member, maxPause time.Duration) *Client {
	p := processor{producer: w.newProducer(cfg, maxPause), member: m}
	p.act = p.poll
	return p.Client
}

// poll runs one turn: it picks an assigned input partition, fetches from the group's committed offset,
// and processes the records.
func (p processor) poll() {
	assignment := p.member.ConfirmedAssignment()
	if len(assignment.Partitions) == 0 {
		return
	}
	source := p.Inputs[pick(p.Rand, assignment.Partitions)]
	p.Describe("process " + source.String())
	const skipBump = false // always get a new epoch if the protocol calls for one
	if !p.ensureEpoch(skipBump) {
		return
	}
	from, ok := p.fetchStableOffset(source, maxAttempts)
	if !ok {
		return
	}
	const maxBytes = 400
	if inputs, next := p.fetch(source, currentLeader, from, maxBytes); next > from {
		p.process(assignment, source, inputs, next)
	}
}

// process runs one transaction in three steps: it adds the output partition and the group to the
// transaction, writes an output record for each input, and commits next as the group's offset. inputs are
// the offsets of the consumed records. It may be empty if they were all aborted.
func (p processor) process(assignment member.Assignment, source history.Partition, inputs []record.Offset, next record.Offset) {
	t := p.begin()
	sink := pick(p.Rand, p.Outputs)
	addToTransaction := func() {
		t.step.Go(func() { t.addPartitions(sink) })
		t.addOffsets()
	}
	writeOutputs := func() {
		if len(inputs) > 0 {
			w := t.produce(sink, len(inputs))
			w.Source, w.Inputs = source, inputs // for the ledger's exactly-once check
		}
	}
	commitOffset := func() {
		switch t.commitOffset(assignment, source, next) {
		case kafka.CodeUnknownMember, kafka.CodeIllegalGeneration, kafka.CodeStaleMemberEpoch, kafka.CodeGroupNotFound:
			p.Count("processor fenced by its group")
		}
		// Under KIP-848 a member can revoke a partition and keep its epoch, so an
		// application must not commit across a revocation.
		t.failed = t.failed || p.member.RevokedWithinEpoch(assignment)
	}
	// The transaction may also fetch the offset before it ends, to check that the pending commit is not visible.
	fetchOffset := func() { p.fetchStableOffset(source, 1) }
	t.run(t.withObservation(fetchOffset, addToTransaction, writeOutputs, commitOffset)...)
}

// fetchStableOffset fetches the group's committed offset with RequireStable (KIP-447). On success it returns
// that offset, or 0 if there is none. The ledger, which records all transactions of the run, checks that the
// offset is not older than the commits acknowledged before the request, and that those pending then have ended.
func (c *Client) fetchStableOffset(p history.Partition, attempts int) (record.Offset, bool) {
	pending := c.Ledger.PendingOffsets(p)
	atLeast := c.Ledger.CommittedOffset(p)
	req := kafka.OffsetFetchRequest(Group, p)
	req.RequireStable = true
	resp, code := c.sendWithRetries(kafka.CoordinatorOf(Group), req, attempts)
	if code != 0 {
		return 0, false
	}
	offset, metadata, _, ok := kafka.DecodeOffsetFetch(resp.(*kmsg.OffsetFetchResponse))
	if !ok {
		c.Conns.Violate("OffsetFetch response does not match the request")
	}
	c.Ledger.CheckFetchedOffset(p, record.Offset(offset), metadata, atLeast)
	c.Ledger.CheckNonePending(pending)
	return record.Offset(max(offset, 0)), true
}

// StartOutputAuditor starts a client that compares the outputs with the committed offsets, and
// then retires. No transaction may be open.
func (w *Workload) StartOutputAuditor() *Client {
	c := w.newClient("txn-auditor", 10*time.Millisecond)
	remaining := w.Inputs
	c.act = func() {
		committed, ok := c.fetchStableOffset(remaining[0], maxAttempts)
		if !ok {
			return
		}
		verified := c.Ledger.CheckOutputs(remaining[0], committed)
		for range verified {
			c.Count("output verified")
		}
		if remaining = remaining[1:]; len(remaining) == 0 {
			c.Retire()
		}
	}
	return c
}
