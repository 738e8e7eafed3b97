package partition

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/internal/assert"
)

func init() {
	handlers.Register(api.LeaderCheck, func(t *Table, _ wire.Caller, r *wire.Request, at EventTime, out *Output) {
		switch check := r.Body.(*wire.LeaderCheck); {
		case len(check.Partitions) == 0:
			t.isolation.handleNotice(check, at.Now, out)
		case check.Reply:
			t.confirmer.handleReply(check, at, out)
		default:
			t.confirmer.handleCheck(check, out)
		}
	})
}

// sendChecks sends the checks that are due for the partitions of the waiting requests, and sets c.checkAt to when it
// must run again. Each replica gets one message, in which a partition appears once.
func (c *confirmer) sendChecks(now clock.Instant, out *Output) {
	checks := checkBatch{}
	seen := map[*local.Partition]bool{}
	c.checkAt = now.Add(checkRetryInterval)
	for _, req := range c.waiting {
		// A check confirms only the requests that arrived strictly before it was sent. So a request's first
		// check is due a nanosecond after its arrival, and later ones every checkRetryInterval.
		due := req.arrived + 1
		if req.checkedAt != 0 { // a check was already sent for it
			due = req.checkedAt.Add(checkRetryInterval)
		}
		if now < due {
			c.checkAt = min(c.checkAt, max(due, now.Add(checkDelay)))
			continue
		}
		req.checkedAt = now
		for _, p := range req.partitions {
			if seen[p] || !p.Replica.Leading() {
				continue
			}
			seen[p] = true
			checks.add(p, &c.Node, now, out)
		}
	}
}

// checkBatch has the one message that each replica gets.
type checkBatch map[metadata.NodeID]*wire.LeaderCheck

// add asks the electable replicas of a partition.
func (b checkBatch) add(p *local.Partition, self *replica.Node, now clock.Instant, out *Output) {
	eachElectable(p, func(node metadata.NodeID) {
		if b[node] == nil {
			b[node] = &wire.LeaderCheck{Node: self.Self, BrokerEpoch: self.Epoch, SentAt: int64(now)}
			out.Checks = append(out.Checks, Check{To: node, Req: b[node]})
		}
		b[node].Partitions = append(b[node].Partitions, wire.LeaderCheckPartition{Log: p.LogID(), LeaderEpoch: p.Replica.Epoch()})
	})
}

// handleCheck confirms the partitions that have no newer leader epoch here. A restart cannot make this broker
// forget an epoch: it opens its partitions only once its metadata is as recent as before.
func (c *confirmer) handleCheck(check *wire.LeaderCheck, out *Output) {
	reply := &wire.LeaderCheck{Node: c.Node.Self, Reply: true, BrokerEpoch: check.BrokerEpoch, SentAt: check.SentAt}
	for _, part := range check.Partitions {
		if p := c.Partition(part.Log); p != nil && p.Replica.Epoch() <= part.LeaderEpoch {
			reply.Partitions = append(reply.Partitions, part)
		}
	}
	if len(reply.Partitions) > 0 {
		out.Checks = append(out.Checks, Check{To: check.Node, Req: reply})
	}
}

// handleReply records a replica's confirmations and resumes the requests that waited for them.
func (c *confirmer) handleReply(reply *wire.LeaderCheck, at EventTime, out *Output) {
	if reply.BrokerEpoch != c.Node.Epoch {
		return
	}
	for _, part := range reply.Partitions {
		if p := c.Partition(part.Log); p != nil && p.Replica.Epoch() == part.LeaderEpoch {
			assert.Reached("partition: leadership confirmed by a replica")
			confirmed := p.Confirmations().ConfirmedAt
			confirmed[reply.Node] = max(confirmed[reply.Node], clock.Instant(reply.SentAt))
		}
	}
	c.update(at, out)
	c.fetches.leaseRenewed(at, out) // a confirmation also unblocks the fetches that wait for a lease
}
