package candidate

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// startWait is how long an election waits for the report of a running replica. After a crash of all nodes, a broker may
// need a session timeout to register. A corrupt log is never reported.
const startWait = 12 * time.Second

// unverifiedElection ends the wait for another eligible replica. The candidates may be old copies, so the logs of the
// ineligible replicas are compared too, and a more advanced one wins if it provably has the best candidate's committed
// records. Without that proof the candidate wins, and the other replica keeps what it knows to be committed.
func (rs *Reports) unverifiedElection(image metadata.Image, p *metadata.Partition, candidates []Candidate, wait time.Duration, quorum Quorum) (Election, bool) {
	unsynced := awaitsAbsentELR(image, p) && rs.couldCommit(image, p)
	if unsynced {
		candidates = rs.formerMembers(image, p)
	}
	trustsCandidates := wait == 0 && !unsynced // the operator's choice
	ineligible := p.Replicas                   // an absent ELR member that is starting gets the same time to report
	if !unsynced {
		ineligible = slices.DeleteFunc(slices.Clone(p.Replicas), func(n metadata.NodeID) bool { return trustsCandidates || slices.Contains(p.ELR, n) })
	}
	if len(candidates) <= int(p.Quorum.MaxBehind) || !rs.waitHasExpired(image, p, candidates, ineligible, wait, quorum) {
		return Election{}, false
	}
	e := rankCandidates(p, candidates)
	e.Unverified, e.Doubtful = true, !trustsCandidates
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
	if !rs.extends(winner, best.Log) {
		return e, true
	}
	e.Best, e.Behind = []Candidate{winner}, append(e.Behind, e.Best...)
	return e, true
}

// awaitsAbsentELR reports whether no eligible replica is up, or known to have kept its unsynced records: it has completed a
// controlled shutdown, or has restarted and is still eligible. The candidates are then the replicas that have left the ELR by
// crashing with pawl.flush=os. Under quorum commit they stay in the ELR.
func awaitsAbsentELR(image metadata.Image, p *metadata.Partition) bool {
	isIntact := func(n metadata.NodeID) bool {
		b, ok := image.Broker(n)
		return ok && (b.Active() || b.InShutdown && b.Fenced || slices.Contains(p.Restarted, n))
	}
	return !p.Quorum.Active() && len(p.ISR) == 0 && !slices.ContainsFunc(p.ELR, isIntact)
}

// formerMembers returns the reports of the last known ELR, without the logs that may precede a recovery of the quorum. That puts
// its survivor on the list even if the survivor was out of sync.
func (rs *Reports) formerMembers(image metadata.Image, p *metadata.Partition) []Candidate {
	return slices.DeleteFunc(rs.reported(image, p, p.LastKnownELR), func(c Candidate) bool {
		return epochgap.Between(max(c.LastEpoch, 0), p.LeaderEpoch) // an empty log has no epoch
	})
}

// couldCommit reports whether enough replicas have reported for a new leader to commit. Otherwise an election gains
// little, and may make an absent replica diverge.
func (rs *Reports) couldCommit(image metadata.Image, p *metadata.Partition) bool {
	return len(rs.reported(image, p, p.Replicas)) >= image.EffectiveMinISR(p)
}

// waitHasExpired reports whether every candidate has waited for the absent replicas, and then for the reports of the
// ineligible ones.
func (rs *Reports) waitHasExpired(
	image metadata.Image, p *metadata.Partition, candidates []Candidate, ineligible []metadata.NodeID, wait time.Duration, quorum Quorum,
) bool {
	grace := rs.grace(image, p, ineligible, quorum)
	if len(p.ELR) == 0 || !rs.couldCommit(image, p) {
		quorum = nil // the voters' wait for an eligible replica does not count
	}
	isWaiting := func(c Candidate) bool { return waited(quorum, p, candidates, c, wait, grace)-grace < wait }
	return wait >= 0 && !slices.ContainsFunc(candidates, isWaiting)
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

// extends reports whether c has every committed record of another log. It has if it has committed up to that log's end, or
// has its last record. It also has if it has committed a record of a later epoch, whose leader had all that was committed.
func (rs *Reports) extends(c Candidate, other Log) bool {
	r := rs.byNode[c.Node]
	for i := r.index[c.ID]; i >= 0 && r.logs[i].ID == c.ID; i-- {
		prefix := r.logs[i]
		hasLastRecord := prefix.LastEpoch == other.LastEpoch && prefix.End >= other.End
		committedLaterEpoch := prefix.LastEpoch > other.LastEpoch && prefix.LastEpochStart < c.HighWatermark
		if hasLastRecord || committedLaterEpoch {
			return true
		}
	}
	return c.HighWatermark >= other.End
}
