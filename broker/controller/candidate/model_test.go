package candidate

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// leaderlessState is a partition whose replicas have forked, and their reports.
type leaderlessState struct {
	*statetest.Case
	p       *metadata.Partition
	image   metadata.Image
	reports Unclean
	valid   []Candidate // the reports of this epoch from the latest processes of active brokers
}

// drawLogs lets one replica after another lead. Some followers copy a part of its log, of which some part commits.
func drawLogs(c *statetest.Case, replicas int, epochs record.LeaderEpoch) []Log {
	records, logs := make([][]record.LeaderEpoch, replicas), make([]Log, replicas)
	for epoch := range epochs {
		leader := c.IntN(replicas)
		source := slices.Concat(records[leader], slices.Repeat([]record.LeaderEpoch{epoch}, c.IntN(4)))
		for i := range replicas {
			if i == leader || c.OneIn(3) {
				records[i] = source[:statetest.Pick(c, len(source), len(source), c.IntN(len(source)+1))]
			}
		}
	}
	for i, epochs := range records {
		l := Log{LastEpoch: record.NoEpoch, End: record.Offset(len(epochs))}
		l.HighWatermark = statetest.Between(c, 0, l.End)
		if c.OneIn(4) {
			l.Start = statetest.Between(c, 0, l.HighWatermark)
		}
		if l.Start < l.End {
			l.LastEpoch = epochs[l.End-1]
			l.LastEpochStart = max(l.Start, record.Offset(slices.Index(epochs, l.LastEpoch)))
		}
		logs[i] = l
	}
	return logs
}

func drawLeaderless(c *statetest.Case) *leaderlessState {
	const epoch = 6
	p := &metadata.Partition{Topic: metadata.TopicID{1}, Leader: metadata.NoNode, LeaderEpoch: epoch}
	p.UncleanEpoch = statetest.Pick(c, 0, statetest.Between(c, 0, p.LeaderEpoch-1))
	s := &leaderlessState{Case: c, p: p}
	records := []metadata.Record{&metadata.SetFeatureLevel{Level: metadata.NewestLevel}, &metadata.AddTopic{ID: p.Topic, Name: "t"}, p}
	for i, log := range drawLogs(c, statetest.Between(c, 3, 5), epoch) {
		b := &metadata.RegisterBroker{Node: metadata.NodeID(i), Epoch: metadata.BrokerEpoch(10 + i)}
		records, p.Replicas = append(records, b), append(p.Replicas, b.Node)
		if i < 2 || !c.OneIn(4) {
			if p.ELR = append(p.ELR, b.Node); !c.OneIn(3) {
				p.Restarted = append(p.Restarted, b.Node)
			}
		}
		log.ID, log.LeaderEpoch, log.LeaderlessFor = storage.LogID{Topic: p.Topic}, epoch, time.Duration(c.IntN(3))
		process := b.Epoch
		switch c.IntN(14) {
		case 0:
			continue // its report is late
		case 1:
			b.Fenced = true
		case 2:
			process--
		case 3:
			c.Reached("report from an earlier election", true)
			log.LeaderEpoch -= 2
		default:
			s.valid = append(s.valid, Candidate{b.Node, log})
		}
		decoded, _ := Decode(Encode([]Log{log}))
		s.reports.Put(b.Node, process, decoded)
	}
	if c.OneIn(2) {
		p.Quorum = metadata.QuorumCommit{MaxBehind: int16(1 + c.IntN(len(p.ELR)/2)), Epoch: statetest.Between(c, 0, p.LeaderEpoch-1), LostUnsynced: c.OneIn(4)}
	}
	var err error
	s.image, _, err = metadata.Apply(metadata.Image{}, 1, records)
	c.Require(err == nil, "%v", err)
	return s
}

// compare is the order of rule 16 in PROTOCOL.md.
func (s *leaderlessState) compare(a, b Candidate) int {
	switch {
	case a.LastEpoch > b.LastEpoch:
		return -s.compare(b, a)
	case a.LastEpoch == b.LastEpoch, a.LastEpoch == record.NoEpoch, min(a.End, b.End) < max(a.Start, b.Start):
		return cmp.Or(cmp.Compare(a.End, b.End), cmp.Compare(a.Start, b.Start))
	case a.LastEpoch >= s.p.UncleanEpoch && a.HighWatermark > b.LastEpochStart:
		s.Reached("fork that a high watermark decides", true)
		return 1
	}
	s.Reached("longer but older log", a.End > b.End)
	return -1
}

func where(all []Candidate, keep func(Candidate) bool) []Candidate {
	return slices.DeleteFunc(slices.Clone(all), func(c Candidate) bool { return !keep(c) })
}

// The reference is rules 16, 26 and 27 of PROTOCOL.md. The model in package replica shows that they lose no record.
func TestGeneratedCleanElections(t *testing.T) {
	statetest.Check(t, 100, func(c *statetest.Case) {
		s := drawLeaderless(c)
		if len(s.valid) == 0 {
			return
		}
		p, wait := s.p, time.Duration(c.IntN(4)-1)
		isRunning := func(c Candidate) bool { return !slices.Contains(p.Restarted, c.Node) }
		compared := where(s.valid, func(c Candidate) bool { return slices.Contains(p.ELR, c.Node) && (p.Quorum.Active() || !isRunning(c)) })
		running, needed := len(where(compared, isRunning)), int(p.Quorum.MaxBehind)+1
		allMembers, oneMore := p.Quorum.Active() && len(compared) == len(p.ELR), len(compared) > needed && !p.Quorum.LostUnsynced
		verified := running >= needed || oneMore || allMembers
		if !verified && wait > 0 && len(p.ELR) < len(p.Replicas) {
			return // see TestGeneratedUnverifiedElections
		}
		waited := wait >= 0 && len(where(compared, func(c Candidate) bool { return c.LeaderlessFor < wait })) == 0

		elections := s.reports.ReadyElections(s.image, statetest.Pick(c, s.valid...).Node, wait)
		c.Require(len(elections) == 1 == (verified || waited && len(compared) >= needed), "%v with %+v and a wait of %d: %+v", p, compared, wait, elections)
		for _, e := range elections {
			c.Reached("expired wait", !verified)
			c.Require(e.Unverified == !verified, "unverified: %t", e.Unverified)
			c.Require(e.Doubtful == (!verified && wait > 0), "doubtful: %t", e.Doubtful)
			ranked := where(compared, func(c Candidate) bool {
				return running == 0 || isRunning(c) || c.LastEpoch == record.NoEpoch || c.LastEpoch >= p.Quorum.Epoch
			})
			best := slices.MaxFunc(ranked, s.compare)
			want := where(ranked, func(c Candidate) bool { return s.compare(c, best) == 0 })
			c.Require(slices.Equal(e.Best, want), "%v elects %+v, want %+v", p, e.Best, want)
		}
	}, "fork that a high watermark decides", "longer but older log", "report from an earlier election", "expired wait")
}

func TestGeneratedUncleanElections(t *testing.T) {
	statetest.Check(t, 50, func(c *statetest.Case) {
		s, automatic := drawLeaderless(c), c.OneIn(2)
		up := s.p.Replicas[:statetest.Between(c, 2, len(s.p.Replicas))]
		ranked := where(s.valid, func(c Candidate) bool { return slices.Contains(up, c.Node) })
		var wait time.Duration
		if len(ranked) < len(up) {
			wait = UncleanWait
		} else if automatic && len(up) < len(s.p.Replicas) {
			wait = returnWait
		}
		want := up[0] // a first choice without a report wins, unless it has restarted and may await its journal
		hasRestarted := slices.Contains(s.p.Restarted, want)
		if len(ranked) == 0 && hasRestarted && automatic {
			c.Reached("no report beside a restarted first choice", true)
			want, wait = metadata.NoNode, time.Hour
		}
		if len(ranked) > 0 && (ranked[0].Node == want || hasRestarted) {
			if len(where(ranked, func(c Candidate) bool { return c.LastEpoch >= s.p.UncleanEpoch })) > 0 {
				ranked = where(ranked, func(c Candidate) bool { return c.LastEpoch >= s.p.UncleanEpoch || c.LastEpoch == record.NoEpoch })
			}
			want = slices.MaxFunc(ranked, s.compare).Node
		}

		var got metadata.NodeID
		elect := func() { got = s.reports.Choose(s.image, s.p, up, automatic) }
		elect()
		for _, waited := range []time.Duration{0, returnWait, UncleanWait} {
			s.reports.Retry(clock.Instant(time.Second+waited), elect)
			c.Require(got == metadata.NoNode == (waited < wait), "after %v of %v the leader is %d", waited, wait, got)
		}
		c.Require(got == want, "%v elects %d of %+v, want %d", s.p, got, s.valid, want)
	}, "fork that a high watermark decides", "longer but older log", "report from an earlier election")
}
