package observer

import (
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// maxLease is the longest lease, in simulated time on the slowest clock.
const maxLease = 560 * time.Millisecond

var (
	// controllerAPIs are the common requests that the controller decides.
	controllerAPIs = []kmsg.Key{
		kmsg.BrokerHeartbeat, kmsg.AlterPartition, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.ElectLeaders, kmsg.AlterPartitionAssignments,
	}
	// decidedErrors are the errors that state a fact about the metadata.
	decidedErrors = []int16{
		kerr.TopicAlreadyExists.Code, kerr.UnknownTopicOrPartition.Code, kerr.ElectionNotNeeded.Code, kerr.NoReassignmentInProgress.Code,
	}
)

// staleNodeChecker checks that a node which has missed changes of the metadata does not act as if it had them all.
type staleNodeChecker struct {
	base
	commits []commit     // of the metadata that may be newer than a lease, oldest first
	settled commit       // the latest before those
	newest  quorum.Index // the highest committed
	term    quorum.Term  // of the latest controller
	// unanswerable has the term of a superseded controller for each request that it has read.
	unanswerable map[nodeCaller]quorum.Term
	stepping     nodeCaller // the request of the current step, if any
}

type commit struct {
	index quorum.Index
	at    clock.Instant
}

type nodeCaller struct {
	machine *cluster.Machine
	caller  broker.Caller
}

func newStaleNodeChecker(b base) *staleNodeChecker {
	c := &staleNodeChecker{base: b, unanswerable: map[nodeCaller]quorum.Term{}}
	c.Taps = append(c.Taps, c)
	return c
}

// controllerTerm returns the term in which a node believes itself the controller, or 0.
func controllerTerm(m *cluster.Machine) quorum.Term {
	if q := m.Node.Quorum(); q != nil && q.AcceptsProposals() {
		return q.Leader().Term
	}
	return 0
}

func (c *staleNodeChecker) Stepped(m *cluster.Machine, _ broker.Event) {
	if m.Node.Quorum() == nil {
		return
	}
	now, index := c.Kernel.Now(), m.Node.Quorum().Applied()
	c.term = max(c.term, controllerTerm(m))
	if index > c.newest {
		c.newest, c.commits = index, append(c.commits, commit{index, now})
	}
	for len(c.commits) > 0 && now.Sub(c.commits[0].at) > maxLease {
		c.settled, c.commits = c.commits[0], c.commits[1:]
	}
	if index < c.settled.index && m.Serving() && m.Node.Leased() && !c.Check.HasLostQuorum() && !c.Exempt.ExcusesStale() {
		c.Check.Violate("a lease needs recent metadata", "%s has a lease at index %d, but %d was committed %v ago",
			m.Name, index, c.settled.index, now.Sub(c.settled.at))
	}
}

// Stepping implements cluster.Tap.
func (c *staleNodeChecker) Stepping(m *cluster.Machine, ev broker.Event) {
	c.stepping = nodeCaller{}
	if req, ok := ev.(broker.Request); ok && slices.Contains(controllerAPIs, kmsg.Key(req.Body.Key())) {
		if term := controllerTerm(m); term != 0 && term < c.term && !c.Check.HasLostQuorum() {
			c.Count("request to a superseded controller")
			c.stepping = nodeCaller{m, req.Caller}
			c.unanswerable[c.stepping] = term
		}
	}
}

// Replied implements cluster.Tap.
func (c *staleNodeChecker) Replied(m *cluster.Machine, caller broker.Caller, resp wire.Response) {
	term, ok := c.unanswerable[nodeCaller{m, caller}]
	delete(c.unanswerable, nodeCaller{m, caller})
	body, hasBody := resp.Body.(kmsg.Response)
	if !ok || !hasBody || controllerTerm(m) != term {
		return
	}
	if codes := kafka.ErrorCodes(body); len(codes) == 0 || slices.Contains(decidedErrors, codes[0]) {
		c.Check.Violate("a superseded controller confirms nothing", "%s answers %s with errors %v in term %d, after the election of term %d",
			m.Name, kmsg.NameForKey(body.Key()), codes, term, c.term)
	}
}

// Logged implements cluster.Tap. A denied request does not reach the controller. As in Kafka, the broker then says from
// its own metadata whether the topic exists.
func (c *staleNodeChecker) Logged(_ *cluster.Machine, attrs []slog.Attr) {
	if slices.ContainsFunc(attrs, func(a slog.Attr) bool { return a.Key == "audit" && a.Value.String() == "denial" }) {
		delete(c.unanswerable, c.stepping)
	}
}
