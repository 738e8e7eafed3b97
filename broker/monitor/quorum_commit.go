package monitor

// This file has the problems and the advice that are particular to quorum commit, under which members of the ISR may
// lack committed records.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/internal/advice"
)

// comparisonGraceMillis is how long a failover may compare logs before its partitions count as offline.
const comparisonGraceMillis = 3000

// trailingReplicas reports, for each topic, the followers that trail far in partitions that this node leads.
func trailingReplicas(v *view) (problems []health.Problem) {
	type trailing struct {
		node               metadata.NodeID
		partitions, copies int
		by                 time.Duration
	}
	var found []trailing // in the current topic
	for i := range v.Partitions {
		p := &v.Partitions[i]
		isComplete := func(f telemetry.Follower) bool { return f.InSync && f.TrailsBy < telemetry.FarBehind }
		for _, f := range p.Followers {
			if f.TrailsBy < telemetry.FarBehind {
				continue
			}
			copies := 1 + count(p.Followers, isComplete)
			j := slices.IndexFunc(found, func(t trailing) bool { return t.node == f.Node })
			if j < 0 {
				j, found = len(found), append(found, trailing{node: f.Node, copies: copies})
			}
			t := &found[j]
			t.partitions, t.copies, t.by = t.partitions+1, min(t.copies, copies), max(t.by, f.TrailsBy)
		}
		if i+1 < len(v.Partitions) && v.Partitions[i+1].Topic == p.Topic {
			continue
		}
		for _, t := range found {
			problems = append(problems, health.Problem{
				Kind: health.ReplicaTrailing, Resource: health.Resource{Node: new(int32(t.node)), Topic: p.Topic},
				Text: fmt.Sprintf("the latest records depend on %d copies: the replica trails node %d by up to %v (partitions: %d)",
					t.copies, v.Node, t.by.Round(100*time.Millisecond), t.partitions),
				Cause:    fmt.Sprintf("node %d cannot keep up, and pawl.commit=quorum has let writes commit without it", t.node),
				NextStep: "check its disk, its network and its load, and restart no other node until it has caught up",
			})
		}
		found = found[:0]
	}
	return problems
}

// withoutStaleTrailing returns the problems in a node's report, except those about followers that have since been
// fenced, or in whose topic the node has been replaced as a leader.
func withoutStaleTrailing(v *view, reporter metadata.NodeID, problems []health.Problem) []health.Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(problem health.Problem) bool {
		if problem.Kind != health.ReplicaTrailing || problem.Node == nil {
			return false
		}
		if t, ok := v.Image.Topic(problem.Topic); ok {
			for p := range v.Image.Partitions(t.ID) {
				if p.Leader == reporter {
					return v.isFenced(metadata.NodeID(*problem.Node))
				}
			}
		}
		return true
	})
}

func count[T any](list []T, matches func(T) bool) (n int) {
	for _, item := range list {
		if matches(item) {
			n++
		}
	}
	return n
}

// quorumCommitAdvice returns an addition to the next step for a slow disk or link of this node, or "" if quorum commit
// would not help any of its partitions.
func quorumCommitAdvice(v *view) string {
	for p := range v.Image.PartitionsOf(v.Node) {
		writeQuorum := max(len(p.Replicas)/2+1, v.Image.EffectiveMinISR(p))
		if !p.Quorum.Active() && len(p.ISR) > writeQuorum {
			return "; to keep a slow follower from delaying writes, at the price of a copy, run `pawl cluster config --set pawl.commit=quorum`"
		}
	}
	return ""
}

// awaitsComparison reports whether p has lost its leader, and has enough running replicas to elect another at once.
func awaitsComparison(image metadata.Image, p *metadata.Partition) bool {
	return p.Leader == metadata.NoNode && p.Quorum.Active() && len(runningCandidates(image, p)) > int(p.Quorum.MaxBehind)
}

// runningCandidates returns the available members of the ELR that have not restarted.
func runningCandidates(image metadata.Image, p *metadata.Partition) []metadata.NodeID {
	return slices.DeleteFunc(slices.Clone(p.ELR), func(n metadata.NodeID) bool {
		b, ok := image.Broker(n)
		return !ok || b.Fenced || image.Offline(n, p) || slices.Contains(p.Restarted, n)
	})
}

// explainNoLeaderUnderQuorum is explainNoLeader for quorum commit, where an election compares MaxBehind+1 logs. present
// and absent divide the ELR by whether the replica is available.
func explainNoLeaderUnderQuorum(d *diagnosis, t *metadata.Topic, p *metadata.Partition, present, absent []metadata.NodeID) (cause string, next advice.Advice) {
	needed := int(p.Quorum.MaxBehind) + 1
	restore := advice.New("restore %d of the nodes %s", max(1, needed-len(present)), formatNodes(absent))
	if len(absent) <= needed-len(present) || len(absent) == 1 {
		restore = advice.New("restore node %s", strings.ReplaceAll(formatNodes(absent), ",", " and node "))
	}
	switch {
	case len(present) > needed && !p.Quorum.LostUnsynced, len(present) >= needed && len(absent) == 0, awaitsComparison(d.Image, p):
		cause = fmt.Sprintf("the controller is comparing the logs of the replicas %s", formatNodes(present))
		return cause, advice.New("if this lasts, check their disks")
	case len(present) >= needed:
		cause = fmt.Sprintf("of the replicas %s, one or more have restarted, so an election needs one more log to compare", formatNodes(present))
		return cause, restore.Or("otherwise the most advanced log is elected after pawl.recovery.wait.ms")
	}
	cause = fmt.Sprintf("with quorum commit an election needs %d logs to compare, but has %d (eligible: %s)",
		needed, len(present), formatNodes(p.ELR))
	switch {
	case slices.ContainsFunc(present, p.IsComplete):
		next = advice.New("trust the files of the last leader, which had every committed record, with `pawl cluster elect %s %d --unclean --replica %d`", t.Name, p.Index, p.Quorum.Leader)
	case len(present) == 1:
		next = advice.New("give up the latest records, if node %d was trailing, with `pawl cluster elect %s %d --unclean --replica %[1]d`", present[0], t.Name, p.Index)
	case len(present) > 1:
		next = advice.New("give up the latest records, if the nodes %s were trailing, with `pawl cluster elect %s %d --unclean --replica NODE`, "+
			"naming the one with the largest replica in `pawl cluster dirs --replicas`", formatNodes(present), t.Name, p.Index)
	case slices.ContainsFunc(p.Replicas, func(n metadata.NodeID) bool { return !d.isFenced(n) }):
		next = advice.New("accept data loss with `pawl cluster elect %s %d --unclean`", t.Name, p.Index)
	default:
		return cause, restore.Join(startEmptyAdvice(d, t, p))
	}
	if len(p.ELR) < needed { // the others have lost their logs, so no return helps
		return cause, next
	}
	return cause, restore.Join(advice.New(", or ")).Join(next)
}
