package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
)

// This file is the fallback of `pawl cluster health`. Normally the brokers' monitors report the cluster's
// problems. Without that report, the command derives them from a clusterState: the brokers, partitions, ongoing
// reassignments (s.reassignments) and metadata quorum as Kafka's APIs describe them.

// voterUnreachableAfter is how long a voter may go without contacting the leader before it counts as unreachable.
const voterUnreachableAfter = 5 * time.Second

// deriveHealth finds the problems that Kafka's APIs reveal. It is for clusters that cannot
// report their own: older releases, those in mid-upgrade and those with the monitor off.
func deriveHealth(ctx context.Context, client *kgo.Client, admin *kadm.Client) (*healthReport, error) {
	s, err := fetchState(ctx, client)
	if err != nil {
		return nil, err
	}
	minISRs, err := s.fetchMinISR(ctx, admin)
	if err != nil {
		return nil, err
	}
	s.fullDisks, s.offlineDirs = probe.FaultyDirs(ctx, client, s.unfencedBrokers())
	return &healthReport{
		Problems: append([]problem{}, s.problems(minISRs, time.Now())...), Notices: s.featureLevels(ctx, client).notices(),
		brokers: len(s.brokers), partitions: len(s.partitions),
	}, nil
}

// addUnregistered adds the problems of the voters that have not registered, which Kafka's APIs do not tell from dedicated
// controllers. The status of a new cluster is partial until they have.
func (r *healthReport) addUnregistered(status *health.Status) {
	for _, p := range status.Problems {
		isRegistered := func(n health.Node) bool { return n.ID == *p.Node }
		isReported := func(other problem) bool { return other.Name() == p.Name() }
		if p.Node != nil && !slices.ContainsFunc(status.Nodes, isRegistered) && !slices.ContainsFunc(r.Problems, isReported) {
			r.Problems = append(r.Problems, p)
		}
	}
}

// fetchMinISR returns min.insync.replicas of each topic that has an under-replicated partition.
func (s *clusterState) fetchMinISR(ctx context.Context, admin *kadm.Client) (map[string]int, error) {
	topics := map[string]bool{}
	for i := range s.partitions {
		if p := &s.partitions[i]; len(p.ISR) < len(p.Replicas) {
			topics[p.Topic] = true
		}
	}
	minISRs := map[string]int{}
	if len(topics) == 0 {
		return minISRs, nil
	}
	described, err := admin.DescribeTopicConfigs(ctx, slices.Sorted(maps.Keys(topics))...)
	if err != nil {
		return nil, err
	}
	for _, r := range described {
		if r.Err != nil {
			return nil, fmt.Errorf("topic %s: %w", r.Name, r.Err)
		}
		for _, c := range r.Configs {
			if c.Key == "min.insync.replicas" && c.Value != nil {
				minISRs[r.Name], _ = strconv.Atoi(*c.Value)
			}
		}
	}
	return minISRs, nil
}

// describeNoController explains why the cluster has no active controller.
func (s *clusterState) describeNoController(now time.Time) string {
	text := "no active controller: the metadata quorum has no majority"
	if s.quorum != nil {
		var unreachable int
		for _, m := range s.quorum.voters {
			if s.quorum.describeUnreachable(m, now) != "" {
				unreachable++
			}
		}
		n := len(s.quorum.voters)
		text += fmt.Sprintf(", %d of %d voters are unreachable and %d are needed", unreachable, n, n/2+1)
	}
	return text + "; the rest of this report may be stale"
}

// problems returns the cluster's problems, with one pass for each kind, most severe first. minISRs is the
// result of fetchMinISR. A topic that it lacks has all replicas in sync, so its minimum of 0 reports nothing.
func (s *clusterState) problems(minISRs map[string]int, now time.Time) (found []problem) {
	// No controller is known, or the metadata quorum has no leader.
	if s.controller < 0 || s.quorumLeaderless() {
		found = append(found, problem{Kind: health.NoController, Text: s.describeNoController(now)})
	}
	addForPartition := func(kind health.Kind, p *kadm.PartitionDetail, text string) {
		found = append(found, problem{Kind: kind, Resource: health.Resource{Topic: p.Topic, Partition: &p.Partition}, Text: text})
	}
	for i := range s.partitions {
		if p := &s.partitions[i]; p.Leader < 0 {
			text := fmt.Sprintf("replicas %s, last ISR %s: start one of those", formatIDs(p.Replicas), formatIDs(p.ISR))
			if len(p.ISR) == 0 {
				text = fmt.Sprintf("replicas %s: start the last members of the ISR", formatIDs(p.Replicas))
			}
			addForPartition(health.NoLeader, p, text)
		}
	}
	for i := range s.partitions {
		// The effective min ISR is capped by the expected ISR size.
		if p := &s.partitions[i]; p.Leader >= 0 && len(p.ISR) < min(minISRs[p.Topic], s.expectedISRSize(p)) {
			addForPartition(health.UnderMinISR, p, fmt.Sprintf("%d in sync (%s), acks=all needs %d: produce requests are rejected",
				len(p.ISR), formatIDs(p.ISR), minISRs[p.Topic]))
		}
	}
	found = append(found, s.nodeProblems(now)...)
	for i := range s.partitions {
		if p := &s.partitions[i]; p.Leader >= 0 && s.isUnderReplicated(p) {
			addForPartition(health.UnderReplicated, p, fmt.Sprintf("not in sync: %s", formatIDs(s.outOfSync(p))))
		}
	}
	return found
}

// outOfSync returns the replicas outside the ISR, except those that a reassignment is still adding.
func (s *clusterState) outOfSync(p *kadm.PartitionDetail) (missing []int32) {
	adding := s.reassignments[p.Topic][p.Partition].AddingReplicas
	for _, r := range p.Replicas {
		if !slices.Contains(p.ISR, r) && !slices.Contains(adding, r) {
			missing = append(missing, r)
		}
	}
	return missing
}

// nodeProblems returns the full disks, offline directories, unreachable voters and fenced brokers.
func (s *clusterState) nodeProblems(now time.Time) (found []problem) {
	for _, d := range s.fullDisks {
		found = append(found, problem{Kind: health.DiskFull, Resource: health.Resource{Node: &d.Node}, Text: d.String()})
	}
	for _, d := range s.offlineDirs {
		found = append(found, problem{Kind: health.LogDirOffline, Resource: health.Resource{Node: &d.Node}, LogDir: d.Dir, Text: d.String()})
	}
	if s.quorum != nil {
		for _, m := range s.quorum.voters {
			if text := s.quorum.describeUnreachable(m, now); text != "" {
				found = append(found, problem{Kind: health.VoterSilent, Resource: health.Resource{Node: &m.id}, Text: text})
			}
		}
	}
	for _, b := range s.brokers {
		if b.fenced {
			found = append(found, problem{Kind: health.NodeFenced, Resource: health.Resource{Node: &b.id}, Text: "the broker is down or cannot reach the controller"})
		}
	}
	return found
}
