// Package consensus checks the decisions of the metadata quorum's members. It compares each with the messages that the
// member has received and with the journals on the disks, so that a wrong decision fails even if it does no harm.
// From a node it takes only its decisions, and the voters, which all nodes must agree on.
package consensus

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/job"
)

// bootstrapIndex is that of a new quorum's first snapshot, which may be abandoned.
const bootstrapIndex = 1

type checker struct {
	cluster.NopObserver
	*cluster.Cluster
	processes []process // by machine
	// saved has, by term and node, the highest index of an entry of that term that the node has ever saved.
	saved map[uint64]map[metadata.NodeID]uint64
	// committed is the highest index that a node has applied, and voters are those after it.
	committed uint64
	voters    []raftID
}

// process is what the checker has seen of a node's running process. Its instants are readings of the node's clock.
type process struct {
	journal  journal
	applied  uint64
	voters   []raftID            // after its latest step
	ballots  map[ballot]position // the log ends in the vote requests that it has received
	recovery recovery
	pledges  pledges

	// arrivals counts the heartbeats of brokers. A round of Raft's heartbeats confirms those that preceded it.
	arrivals   int
	heartbeats map[broker.Caller]heartbeat // those without a response
	rounds     map[round]int               // the value of arrivals when the round began
	confirmed  map[metadata.NodeID]int     // that of the latest round to which the node has responded
}

type ballot struct {
	term      uint64
	candidate raftID
}

type round struct {
	term    uint64
	context string
}

// heartbeat is the state at the arrival of a broker's heartbeat.
type heartbeat struct {
	arrival   int
	committed uint64
	voters    []raftID
}

// Attach adds the checker to a cluster that has not booted.
func Attach(c *cluster.Cluster) {
	k := &checker{Cluster: c, processes: make([]process, len(c.Machines)), saved: map[uint64]map[metadata.NodeID]uint64{}}
	c.Observers, c.Taps, c.OnCalled = append(c.Observers, k), append(c.Taps, k), append(c.OnCalled, k.called)
}

// violate reports a violation, unless the quorum has been rebuilt, which repeats terms and indexes.
func (c *checker) violate(check, format string, args ...any) {
	if !c.Unmodelled && !c.Check.HasLostQuorum() {
		c.Check.Violate(check, format, args...)
	}
}

// Starting implements cluster.Observer.
func (c *checker) Starting(m *cluster.Machine, cfg *broker.Config) {
	const tick, minTicks = 100 * time.Millisecond, 3
	electionTimeout := max(cluster.Millis(cfg.Broker.Int("controller.quorum.election.timeout.ms")).Truncate(tick), minTicks*tick)
	r := recovery{lateFrom: m.Now().Add(2 * electionTimeout), waitEnd: clock.Never, queriedAt: map[uint64]clock.Instant{}}
	if wait := cfg.Broker.Int("pawl.recovery.wait.ms"); wait >= 0 {
		r.waitEnd = m.Now().Add(cluster.Millis(wait))
	}
	c.processes[m.Index] = process{
		recovery: r, ballots: map[ballot]position{}, heartbeats: map[broker.Caller]heartbeat{}, rounds: map[round]int{},
		confirmed: map[metadata.NodeID]int{}, pledges: pledges{held: map[raftID]message{}, queries: map[uint64]clock.Instant{}},
	}
}

// Exiting implements cluster.Observer.
func (c *checker) Exiting(m *cluster.Machine) { clear(c.processes[m.Index].pledges.held) }

// Stepping implements cluster.Tap.
func (c *checker) Stepping(m *cluster.Machine, ev broker.Event) {
	p := &c.processes[m.Index]
	switch ev := ev.(type) {
	case broker.JobDone:
		if save, ok := ev.Job.(job.SaveQuorum); ok && ev.Err == nil {
			c.checkSave(m, save)
		} else if ev.Recovered != nil && ev.Dir == 0 {
			c.addRecords(m, ev.Recovered.Quorum)
			p.recovery.found = ballot{p.journal.term, p.journal.vote}
			p.recovery.isDue = p.journal.id != 0
		}
	case broker.Request:
		switch body := ev.Body.(type) {
		case *kmsg.BrokerHeartbeatRequest:
			p.arrivals++
			p.heartbeats[ev.Caller] = heartbeat{p.arrivals, c.committed, p.voters}
		case *wire.QuorumMessages:
			for _, b := range body.Messages {
				p.receive(parseMessage(b), m.Now())
			}
		}
	}
}

func (p *process) receive(msg message, now clock.Instant) {
	switch msg.kind {
	case msgVote:
		p.ballots[ballot{msg.term, msg.from}] = msg.last
	case msgHeartbeatResponse:
		p.confirmed[msg.from.node()] = max(p.confirmed[msg.from.node()], p.rounds[round{msg.term, msg.context}])
	case msgQueryResponse:
		p.recovery.addResponse(msg, now)
	case msgQuery:
		setOnce(p.pledges.queries, msg.nonce, now)
	case msgPledge:
		p.pledges.receive(msg)
	}
}

func setOnce[K comparable, V any](m map[K]V, key K, value V) {
	if _, ok := m[key]; !ok {
		m[key] = value
	}
}

func (c *checker) addRecords(m *cluster.Machine, records [][]byte) {
	p := &c.processes[m.Index]
	for _, record := range records {
		at := p.journal.add(record)
		if c.saved[at.term] == nil {
			c.saved[at.term] = map[metadata.NodeID]uint64{}
		}
		c.saved[at.term][m.NodeID()] = max(c.saved[at.term][m.NodeID()], at.index)
	}
	if last := p.journal.last(); p.recovery.longest.before(last) {
		p.recovery.longest = last
	}
}

// checkSave applies a completed save. One that replaces the journal must keep the vote, and the entries that follow
// its snapshot.
func (c *checker) checkSave(m *cluster.Machine, save job.SaveQuorum) {
	j := &c.processes[m.Index].journal
	old := *j
	if save.Replace {
		*j = journal{}
	}
	c.addRecords(m, save.Records)
	if !save.Replace || j.snapshot.index <= bootstrapIndex {
		return
	}
	forgetsVote := j.term < old.term || j.term == old.term && old.vote != 0 && j.vote != old.vote
	forgetsEntries := old.termAt(j.snapshot.index) == j.snapshot.term && j.last().before(old.last())
	if forgetsVote || forgetsEntries || j.snapshot.index > c.committed {
		c.violate(replication.CheckSnapshot, "%s: from term %d, vote %x and log end %v to %d, %x and %v, with a snapshot at %d and %d committed",
			m.Name, old.term, old.vote, old.last(), j.term, j.vote, j.last(), j.snapshot.index, c.committed)
	}
}

// called checks the messages that a node sends. Those of a term that it has since left promise nothing.
func (c *checker) called(m *cluster.Machine, to metadata.NodeID, _ broker.CallID, req kmsg.Request) {
	batch, ok := req.(*wire.QuorumMessages)
	if !ok {
		return
	}
	p := &c.processes[m.Index]
	for _, b := range batch.Messages {
		msg := parseMessage(b)
		if msg.rejects || msg.from != p.journal.id { // it relays the latter
			continue
		}
		switch msg.kind {
		case msgVote:
			c.checkVote(m, msg, ballot{msg.term, msg.from}, msg.last)
			c.checkRecovered(m)
		case msgVoteResponse:
			vote := ballot{msg.term, msg.to}
			c.checkVote(m, msg, vote, p.ballots[vote])
			c.checkSupport(m, to)
		case msgAppendResponse:
			if j := &p.journal; j.term < msg.term || j.term == msg.term && j.last().index < msg.last.index {
				c.violate(replication.CheckEntrySaved, "%s acknowledges entry %d in term %d: it has saved %d in term %d",
					m.Name, msg.last.index, msg.term, j.last().index, j.term)
			}
			c.checkSupport(m, to)
		case msgHeartbeatResponse:
			c.checkSupport(m, to)
		case msgHeartbeat:
			setOnce(p.rounds, round{msg.term, msg.context}, p.arrivals)
		case msgQuery:
			setOnce(p.recovery.queriedAt, msg.nonce, m.Now())
		case msgQueryResponse:
			c.checkWitness(m, msg)
		case msgPledge, msgReleased:
			p.pledges.send(msg)
		}
	}
}

// checkVote checks a vote for a candidate whose log ends at last.
func (c *checker) checkVote(m *cluster.Machine, msg message, vote ballot, last position) {
	p := &c.processes[m.Index]
	j := &p.journal
	if j.term <= vote.term && (ballot{j.term, j.vote}) != vote {
		c.violate(replication.CheckVoteSaved, "%s votes for %x in term %d: it has saved a vote for %x in term %d",
			m.Name, vote.candidate, vote.term, j.vote, j.term)
	}
	if own := j.last(); own.term < vote.term && last.before(own) { // otherwise it has saved the winner's entries meanwhile
		c.violate(replication.CheckVoteLog, "the candidate is behind the voter: %s has %v, and %x has %v", m.Name, own, vote.candidate, last)
	}
	c.checkRecoveredVote(m, msg.quorum, vote, last)
}

// checkSupport checks a message that lets a candidate or a leader count this node.
func (c *checker) checkSupport(m *cluster.Machine, to metadata.NodeID) {
	c.checkRecovered(m)
	c.checkPledgeKept(m, to)
}

func votersOf(m *cluster.Machine) (voters []raftID) {
	for _, member := range m.Node.Quorum().Members() {
		if member.Voter {
			voters = append(voters, raftID(member.Incarnation)<<32|raftID(member.Node+1))
		}
	}
	return voters
}

// Stepped implements cluster.Observer. It checks Raft's rule for the first node that applies an entry: a majority has
// saved it, or a later entry, from the leader of one term.
func (c *checker) Stepped(m *cluster.Machine, _ broker.Event) {
	p, q := &c.processes[m.Index], m.Node.Quorum()
	if q == nil || uint64(q.Applied()) == p.applied {
		return
	}
	earlier := p.voters // a restarted leader may commit under the voters before the last change, whose majorities overlap
	p.applied, p.voters = uint64(q.Applied()), votersOf(m)
	p.recovery.addVoters(p.voters, p.journal.id, m.Now())
	if p.applied <= c.committed || c.Check.HasLostQuorum() {
		return
	}
	isDurable := p.applied <= bootstrapIndex
	for term := p.journal.termAt(p.applied); term <= p.journal.term && !isDurable; term++ {
		isDurable = isMajority(func(node metadata.NodeID) bool { return c.saved[term][node] >= p.applied }, earlier, c.voters, p.voters)
	}
	if !isDurable {
		c.violate("committed metadata is durable", "%s applies entry %d: no majority of %x has saved it", m.Name, p.applied, p.voters)
	}
	c.committed, c.voters = p.applied, p.voters
}

// Replied implements cluster.Tap. It checks the leases that the controller grants.
func (c *checker) Replied(m *cluster.Machine, caller broker.Caller, resp wire.Response) {
	p := &c.processes[m.Index]
	h, isHeartbeat := p.heartbeats[caller]
	delete(p.heartbeats, caller)
	body, ok := resp.Body.(*kmsg.BrokerHeartbeatResponse)
	if !isHeartbeat || !ok || body.ErrorCode != 0 || body.IsFenced {
		return
	}
	hasConfirmed := func(node metadata.NodeID) bool { return node == m.NodeID() || p.confirmed[node] >= h.arrival }
	if !isMajority(hasConfirmed, h.voters, p.voters) && !isMajority(hasConfirmed, votersOf(m)) {
		c.violate(replication.CheckLeaseConfirmed, "no majority has confirmed the controller since the heartbeat arrived: %s", m.Name)
	}
	if index, _ := wire.GetTag(&body.UnknownTags, wire.TagReadIndex); uint64(index) < h.committed {
		c.violate(replication.CheckLeaseConfirmed, "the lease needs too little metadata: %s names entry %d, and %d was committed", m.Name, index, h.committed)
	}
}
