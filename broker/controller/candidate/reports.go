package candidate

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Reports holds what brokers have said in their heartbeats about their logs of leaderless partitions. The active
// controller keeps it in memory, and compares the logs to choose leaders. The zero value is empty.
type Reports struct {
	byNode map[metadata.NodeID]*report
}

// Quorum is what the metadata quorum knows of the nodes. A nil Quorum knows nothing.
type Quorum interface {
	// WaitedBeside returns how long the voters have waited for a node that is still absent, while a candidate ran. The
	// brokers do not count that time. It is 0 until there has been a controller for the grace period.
	WaitedBeside(candidate, absent metadata.NodeID, grace time.Duration) time.Duration
	// InContact reports whether a node's process runs, even if it has not registered as a broker.
	InContact(metadata.NodeID) bool
}

// report is the latest list of logs from one broker.
type report struct {
	epoch     metadata.BrokerEpoch // of the process that sent it
	logs      []Log
	index     map[storage.LogID]int // into logs
	evaluated bool                  // ReadyElections has evaluated this report
}

// Nodes returns the replicas of a leaderless partition whose logs a clean election compares.
func Nodes(p *metadata.Partition) []metadata.NodeID {
	if p.Quorum.Active() {
		return p.ELR
	}
	return p.Restarted
}

// Candidate is one of those replicas, with the log that it has reported.
type Candidate struct {
	Node metadata.NodeID
	Log
}

// Election is the outcome of comparing the candidates of one partition.
type Election struct {
	Partition *metadata.Partition
	// Best has the most advanced logs, which are equal, in the order of the replicas.
	Best []Candidate
	// Behind has the other logs.
	Behind []Candidate
	// Unverified means that a restarted replica is trusted because the wait for one more candidate has expired.
	Unverified bool
	// Doubtful means that the election is unverified, and that the operator has not chosen to trust every disk by a wait of 0.
	Doubtful bool
}

// Put replaces a broker's report.
func (rs *Reports) Put(node metadata.NodeID, epoch metadata.BrokerEpoch, logs []Log) {
	if rs.byNode == nil {
		rs.byNode = map[metadata.NodeID]*report{}
	}
	if len(logs) == 0 {
		delete(rs.byNode, node)
		return
	}
	r := &report{epoch: epoch, logs: logs, index: make(map[storage.LogID]int, len(logs))}
	for i, l := range logs {
		r.index[l.ID] = i
	}
	rs.byNode[node] = r
}

// ReadyElections returns the elections that a broker's latest report makes possible. Each report is evaluated
// once, at the first call while its broker is active. A restarted candidate is trusted once it has
// waited for at least wait, and never if that is negative.
func (rs *Reports) ReadyElections(image metadata.Image, node metadata.NodeID, wait time.Duration) []Election {
	return ReadyElections(rs, image, node, wait, nil)
}

// ReadyElections is Reports.ReadyElections that also counts the voters' wait.
func ReadyElections(rs *Reports, image metadata.Image, node metadata.NodeID, wait time.Duration, quorum Quorum) (elections []Election) {
	r := rs.currentReport(image, node)
	if r == nil || r.evaluated {
		return nil
	}
	r.evaluated = true
	for i, log := range r.logs {
		p, ok := image.Partition(log.ID.Topic, log.ID.Partition)
		// Skip a partition that is deleted or has a leader. The last entry of a log describes all of it.
		if !ok || p.Leader != metadata.NoNode || r.index[log.ID] != i {
			continue
		}
		// A member of the ISR that is shutting down has every committed record. It joins the ELR when it is fenced.
		if len(p.ISR) > 0 && !p.Quorum.Active() {
			continue
		}
		candidates := rs.reported(image, p, Nodes(p))
		if includeComplete(p, candidates) {
			elections = append(elections, rankCandidates(p, candidates))
		} else if e, ok := rs.unverifiedElection(image, p, candidates, wait, quorum); ok {
			elections = append(elections, e)
		}
	}
	return elections
}

// includeComplete reports whether one of the candidates has every committed record, even if the files of one restarted
// replica were damaged. That takes one more than may be behind, without counting one that has restarted, unless no other
// replica is left to ask.
func includeComplete(p *metadata.Partition, candidates []Candidate) bool {
	suspect := 0
	for _, c := range candidates {
		if slices.Contains(p.Restarted, c.Node) && (suspect == 0 || p.Quorum.LostUnsynced) {
			suspect++
		}
	}
	if len(candidates) == len(p.ELR) {
		suspect = 0
	}
	return len(candidates)-suspect > int(p.Quorum.MaxBehind)
}

// currentReport returns the report of a broker that may lead, unless an earlier process sent it.
func (rs *Reports) currentReport(image metadata.Image, node metadata.NodeID) *report {
	if r := rs.byNode[node]; r != nil {
		if b, ok := image.Broker(node); ok && b.Active() && b.Epoch == r.epoch {
			return r
		}
	}
	return nil
}

// HasReported reports whether a replica of a leaderless partition has reported its log in this leader epoch.
func (rs *Reports) HasReported(image metadata.Image, p *metadata.Partition, node metadata.NodeID) bool {
	return len(rs.reported(image, p, []metadata.NodeID{node})) > 0
}

// reported returns those of the nodes whose brokers are active, and have
// reported their log in the partition's current leader epoch.
func (rs *Reports) reported(image metadata.Image, p *metadata.Partition, nodes []metadata.NodeID) (found []Candidate) {
	for _, node := range nodes {
		r := rs.currentReport(image, node)
		if r == nil {
			continue
		}
		i, ok := r.index[storage.LogID{Topic: p.Topic, Partition: p.Index}]
		if ok && r.logs[i].LeaderEpoch == p.LeaderEpoch {
			log := r.logs[i]
			// A replica that trailed may have restarted its log after the uploaded records, and not know their producers
			// yet. It must lose a tie. The start of a tiered partition is in the metadata, so no deletion depends on this.
			mayTrail := p.Quorum.Active() || !slices.Contains(p.ELR, node)
			if mayTrail && log.LastEpoch == record.NoEpoch && image.RemoteLog(p.Topic, p.Index) != nil {
				log.Start = -1
			}
			found = append(found, Candidate{node, log})
		}
	}
	return found
}

// rankCandidates divides the candidates into those with the most advanced log and the rest.
func rankCandidates(p *metadata.Partition, candidates []Candidate) Election {
	e := Election{Partition: p}
	// A replica that has kept running has the committed records from before the leader's declaration. A restored log that
	// ends earlier adds nothing to those, and could outrank them with records that were never committed.
	if slices.ContainsFunc(candidates, func(c Candidate) bool { return !slices.Contains(p.Restarted, c.Node) }) {
		candidates = slices.DeleteFunc(candidates, func(c Candidate) bool {
			isOld := slices.Contains(p.Restarted, c.Node) && c.LastEpoch != record.NoEpoch && c.LastEpoch < p.Quorum.Epoch
			if isOld {
				e.Behind = append(e.Behind, c)
			}
			return isOld
		})
	}
	best := firstBest(p, candidates)
	for _, c := range candidates {
		tied := !c.isBehind(best.Log, p.UncleanEpoch) && !best.isBehind(c.Log, p.UncleanEpoch)
		if c.Node == best.Node || tied {
			e.Best = append(e.Best, c)
		} else {
			e.Behind = append(e.Behind, c)
		}
	}
	return e
}

// firstBest returns the first of the candidates with the most advanced log.
func firstBest(p *metadata.Partition, candidates []Candidate) Candidate {
	best := candidates[0]
	for _, c := range candidates[1:] {
		if best.isBehind(c.Log, p.UncleanEpoch) {
			best = c
		}
	}
	return best
}

// Incomplete returns the candidates that provably have lost committed records.
func (e Election) Incomplete() []Candidate {
	if e.Partition.Quorum.Active() { // they may never have had them
		return nil
	}
	committed := e.Best[0].HighWatermark
	return slices.DeleteFunc(slices.Clone(e.Behind), func(c Candidate) bool { return c.End >= committed })
}
