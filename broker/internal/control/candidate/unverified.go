package candidate

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// startWait is how long an election waits for the report of a running replica. After a crash of all nodes, a broker may
// need a session timeout to register. A corrupt log is never reported.
const startWait = 12 * time.Second

// unverifiedElection ends the wait for another eligible replica. The candidates may be old copies, so the logs of the
// ineligible replicas are compared too, and one that provably extends the best candidate's wins. If such a log is more
// advanced without that proof, either may lack committed records, and the wait goes on.
func (rs *Reports) unverifiedElection(image metadata.Image, p *metadata.Partition, candidates []Candidate, wait time.Duration, quorum Quorum) (Election, bool) {
	ineligible := slices.DeleteFunc(slices.Clone(p.Replicas), func(n metadata.NodeID) bool { return wait == 0 || slices.Contains(p.ELR, n) })
	grace := rs.grace(image, p, ineligible, quorum)
	if len(rs.reported(image, p, p.Replicas)) < image.EffectiveMinISR(p) {
		quorum = nil // an earlier election could commit nothing, and may make the absent replica diverge
	}
	isWaiting := func(c Candidate) bool { return wait < 0 || waited(quorum, p, candidates, c, wait, grace)-grace < wait }
	if len(candidates) <= int(p.Quorum.MaxBehind) || slices.ContainsFunc(candidates, isWaiting) {
		return Election{}, false
	}
	e := rankCandidates(p, candidates)
	e.Unverified, e.Doubtful = true, wait != 0
	best := e.Best[0]
	ahead := slices.DeleteFunc(rs.reported(image, p, ineligible), func(c Candidate) bool {
		// It may have records that an election or a deletion has given up since.
		isOutdated := c.LastEpoch < max(best.LastEpoch, p.UncleanEpoch) || c.Start < best.Start
		return isOutdated || !best.isBehind(c.Log, p.UncleanEpoch)
	})
	if len(ahead) == 0 {
		return e, true
	}
	winner := firstBest(p, ahead)
	e.Best, e.Behind = []Candidate{winner}, append(e.Behind, e.Best...)
	return e, rs.extends(winner, best.Log)
}

// waited returns how long a candidate has waited for all the eligible replicas that have not reported.
func waited(quorum Quorum, p *metadata.Partition, candidates []Candidate, c Candidate, wait, grace time.Duration) time.Duration {
	if quorum == nil || c.LeaderlessFor >= wait { // the broker may have counted its own wait as a voter
		return c.LeaderlessFor
	}
	credit := wait
	for _, node := range p.ELR {
		if !slices.ContainsFunc(candidates, func(other Candidate) bool { return other.Node == node }) {
			credit = min(credit, quorum.WaitedBeside(c.Node, node, grace))
		}
	}
	return c.LeaderlessFor + credit
}

// grace returns how much longer an election waits for some replicas' reports. Nodes that start together do not register at
// the same moment.
func (rs *Reports) grace(image metadata.Image, p *metadata.Partition, nodes []metadata.NodeID, quorum Quorum) (grace time.Duration) {
	for _, n := range nodes {
		switch {
		case rs.HasReported(image, p, n):
		case quorum != nil && quorum.InContact(n):
			return startWait
		default:
			grace = returnWait
		}
	}
	return grace
}

// extends reports whether c has every committed record of another log: c has committed up to that log's end, or has its
// last record.
func (rs *Reports) extends(c Candidate, other Log) bool {
	r := rs.byNode[c.Node]
	for i := r.index[c.ID]; i >= 0 && r.logs[i].ID == c.ID; i-- {
		if prefix := r.logs[i]; prefix.LastEpoch == other.LastEpoch && prefix.End >= other.End {
			return true
		}
	}
	return c.HighWatermark >= other.End
}
