package txn

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/storage/record"
)

// processor consumes, transforms and produces (KIP-447). It keeps working while its
// member's heartbeats stall, so only the group coordinator can fence it.
type processor struct {
	*producer
	member *member.Member
}

// StartProcessor starts a processor of the input partitions that a member owns.
func (w *Workload) StartProcessor(cfg ProducerConfig, m *member.Member, maxPause time.Duration) *Client {
	p := processor{w.newProducer(cfg, maxPause), m}
	p.act = p.poll
	return p.Client
}

// poll runs one turn: it picks an assigned input partition, fetches from the group's committed offset,
// and processes the records.
func (p processor) poll() {
	assignment := p.member.Confirmed()
	if len(assignment.Partitions) == 0 {
		return
	}
	source := p.Inputs[pick(p.rng, assignment.Partitions)]
	p.turns.Describe("process " + source.String())
	// prepare obtains a usable producer epoch first. false means that it never skips a necessary epoch bump.
	p.prepare(false, func() {
		p.fetchStableOffset(source, func(from record.Offset) {
			p.fetch(source, leader, from, 400, func(inputs []record.Offset, next record.Offset) {
				if next > from {
					p.process(assignment, source, inputs, next)
				}
			})
		})
	})
}

// process runs one transaction in three steps: it adds the output partition and the group to the
// transaction, writes an output record for each input, and commits next as the group's offset. inputs are
// the offsets of the consumed records. It may be empty if they were all aborted.
func (p processor) process(assignment member.Assignment, source history.Partition, inputs []record.Offset, next record.Offset) {
	t, sink := p.begin(), pick(p.rng, p.Outputs)
	t.run(func() {
		t.addPartitions(sink)
		t.addOffsets()
	}, func() {
		if len(inputs) > 0 {
			w := t.produce(sink, len(inputs))
			w.Source, w.Inputs = source, inputs // for the ledger's exactly-once check
		}
	}, func() {
		t.commitOffset(assignment, source, next, func(_ kmsg.Response, code int16) {
			if code == kafka.CodeUnknownMember || code == kafka.CodeIllegalGeneration || code == kafka.CodeStaleMemberEpoch || code == kafka.CodeGroupNotFound {
				p.Count("processor fenced by its group")
			}
			// Under KIP-848 a member can release a partition and keep its epoch, so an
			// application must not commit across a revocation.
			t.failed = t.failed || p.member.ReleasedWithinEpoch(assignment)
		})
	})
}

// fetchStableOffset fetches the group's committed offset with RequireStable (KIP-447), and has the ledger
// check that it is not older than the commits acknowledged before the request. On success it calls next with
// that offset, or with 0 if there is none.
func (c *Client) fetchStableOffset(p history.Partition, next func(record.Offset)) {
	req, known := kafka.FetchOffset(Group, p), c.Ledger.Consumed(p)
	req.RequireStable = true
	c.call(toCoordinator(kafka.CoordinatorKey{Name: Group}, *req), maxAttempts, func(resp kmsg.Response, code int16) {
		if code != 0 {
			return
		}
		offset, metadata, _, ok := kafka.CommittedIn(resp.(*kmsg.OffsetFetchResponse))
		if !ok {
			c.conns.Violate("OffsetFetch response does not match the request")
		}
		c.Ledger.ReadOffset(p, record.Offset(offset), metadata, known)
		next(record.Offset(max(offset, 0)))
	})
}

// AuditOutputs starts a client that compares the outputs with the committed offsets, and
// then retires. No transaction may be open.
func (w *Workload) AuditOutputs() *Client {
	c, left := w.newClient("txn-auditor", 10*time.Millisecond), w.Inputs
	c.act = func() {
		c.fetchStableOffset(left[0], func(committed record.Offset) {
			for range c.Ledger.CheckOutputs(left[0], committed) {
				c.Count("output verified")
			}
			left = left[1:]
			c.retired = len(left) == 0
		})
	}
	return c
}
