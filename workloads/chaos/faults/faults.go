package faults

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// kind is one kind of fault.
type kind struct {
	// inject applies the fault and undoes it at the end of the step. The caller removes the relay's rule.
	// It returns what it did, or "" if it found no target. An aimed fault that achieves nothing calls miss or retry.
	inject            func(*injection) (effect string, err error)
	shortest, longest time.Duration // in the schedule, which stops while a fault waits for the application; 0 for a fault outside it
	aimed             bool
	once              bool // it is only in the first round
	needsInstance     bool
	minNodes          int
	service           localcluster.Service // that it fails; see failUsedServices
}

var kinds = map[string]kind{
	"crash-after-commit": {inject: crashAfterCommit, shortest: time.Second, longest: 2 * time.Second, aimed: true, needsInstance: true},
	"fencing":            {inject: wakeZombie, shortest: 2 * time.Second, longest: 3 * time.Second, aimed: true, needsInstance: true},
	"graceful-restart":   {inject: restartGracefully, shortest: time.Second, longest: time.Second, aimed: true, needsInstance: true},
	"leader-loss":        {inject: loseLeader, shortest: time.Second, longest: time.Second, aimed: true, needsInstance: true, minNodes: 3},
	"outage":             {inject: causeOutage, shortest: time.Second, longest: time.Second, aimed: true, once: true, needsInstance: true},
	"rebalance":          {inject: rebalance, shortest: 2 * time.Second, longest: 3 * time.Second, aimed: true},
	"rejected-produce":   {inject: rejectProduce, shortest: 2 * time.Second, longest: 2 * time.Second, aimed: true, needsInstance: true},
	"retriable-produce":  {inject: failProduceRetriably, shortest: time.Second, longest: time.Second, aimed: true, needsInstance: true},
	// It outlasts the default auto.commit.interval.ms.
	"held-produce": {inject: holdProduce, shortest: 6 * time.Second, longest: 6 * time.Second, aimed: true, needsInstance: true},

	"crash":              {inject: crashInstance, shortest: time.Second, longest: 2 * time.Second, needsInstance: true},
	"duplicate-delivery": {inject: loseCommits, shortest: time.Second, longest: 4 * time.Second},
	"failover":           {inject: killLeader, shortest: time.Second, longest: 4 * time.Second},
	"lost-ack":           {inject: loseAcks, shortest: time.Second, longest: 3 * time.Second},
	"partition":          {inject: isolateLeader, shortest: 2 * time.Second, longest: 6 * time.Second, minNodes: 2},
	"power-failure":      {inject: cutPower, shortest: time.Second, longest: 2 * time.Second},

	DependencyOutage:  {inject: failDependency, aimed: true},
	"proxy-outage":    {inject: failProxy, service: localcluster.Proxy},
	"registry-outage": {inject: failRegistry, service: localcluster.Registry},
}

// choose returns the candidate that pick selects, and false if there is none.
func choose[T any](candidates []T, pick uint64) (chosen T, ok bool) {
	if len(candidates) == 0 {
		return chosen, false
	}
	return candidates[pick%uint64(len(candidates))], true
}

func crashInstance(j *injection) (string, error) {
	p := j.chooseProcess()
	if p == nil {
		return "", nil
	}
	j.crash(p)
	return "crashed " + p.client.Name, nil
}

// crash ends a process, and restarts its instance at the end of the step.
func (j *injection) crash(p *process) {
	p.instance.Crash()
	j.sleepUntil(j.end)
	p.instance.start()
}

// drop drops the matching frames from now on, and counts them.
func (j *injection) drop(match func(*relay.Request) bool) *atomic.Int64 {
	var dropped atomic.Int64
	j.Relay.SetRule(func(r *relay.Request) relay.Action {
		if !match(r) {
			return relay.Pass
		}
		dropped.Add(1)
		return relay.Drop
	})
	return &dropped
}

// loseAcks drops the next response to a write on each open connection, so that clients retry writes that took
// effect. It spares new connections, so that the retries succeed.
func loseAcks(j *injection) (string, error) {
	start := j.Relay.Now()
	lost := j.drop(func(r *relay.Request) bool { return r.IsWrite() && r.State == relay.Applied && r.Connected < start })
	j.sleepUntil(j.end)
	if lost.Load() == 0 {
		return "", nil
	}
	return fmt.Sprint("acknowledgements lost: ", lost.Load()), nil
}

// loseCommits drops all offset commits for a while, and then removes every group member. The groups resume from
// old offsets, and so receive records again.
func loseCommits(j *injection) (string, error) {
	lost := j.drop(func(r *relay.Request) bool { return r.Key == kmsg.OffsetCommit && r.State == relay.Received })
	j.sleepUntil(j.end)
	removed := j.removeMembers(func(relay.Member) bool { return true })
	if lost.Load() == 0 && removed == 0 {
		return "", nil
	}
	return fmt.Sprintf("offset commits lost: %d; group members removed: %d", lost.Load(), removed), nil
}

// chooseLeader selects a partition, of any topic including those of the coordinators, and returns its leader.
func (j *injection) chooseLeader() (leader *localcluster.Node, description string, err error) {
	topics, err := j.Cluster.Topics()
	topic, ok := choose(slices.Sorted(maps.Keys(topics)), j.pick>>32) // the high bits, so that it is independent of the partition
	if !ok {
		return nil, "", err
	}
	partition := int32(j.pick % uint64(topics[topic]))
	if leader, err = j.Cluster.Leader(topic, partition); err != nil {
		return nil, "", err
	}
	return leader, fmt.Sprintf("node %d, the leader of %s/%d", leader.ID, topic, partition), nil
}

func killLeader(j *injection) (string, error) {
	leader, description, err := j.chooseLeader()
	if leader == nil {
		return "", err
	}
	if err := leader.Kill(); err != nil {
		return "", err
	}
	j.sleepUntil(j.end)
	return "killed and restarted " + description, leader.Start()
}

func isolateLeader(j *injection) (string, error) {
	leader, description, err := j.chooseLeader()
	if leader == nil {
		return "", err
	}
	j.Cluster.Partition(leader.ID)
	j.sleepUntil(j.end)
	j.Cluster.Partition()
	return "isolated " + description, nil
}

func cutPower(j *injection) (string, error) {
	for _, n := range j.Cluster.Nodes {
		n.Pause() // so that none reacts to the end of another
	}
	if err := j.Cluster.Each((*localcluster.Node).PowerOff); err != nil {
		return "", err
	}
	j.sleepUntil(j.end)
	return "powered all nodes off and on", j.Cluster.Each((*localcluster.Node).Start)
}
