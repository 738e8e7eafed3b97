package faults

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// This file has the aimed faults that keep an application's output from being written.

// defaultOutage outlasts the default request timeouts of the common clients, which are up to 40 s.
const defaultOutage = 45 * time.Second

// hasCommittedSince reports whether a process has sent a commit after some time, and the commit has passed.
func (j *injection) hasCommittedSince(c *relay.Client, start time.Duration) bool {
	return j.Relay.HasSeen(func(r *relay.Request) bool { return r.Client == c && r.Time > start && hasCommitted(r) })
}

// aimAtNewOutput is like aim for a request on its way to the broker, but lets those pass that only repeat output.
func (j *injection) aimAtNewOutput(match func(*relay.Request) bool) *process {
	for deadline := j.Relay.Now() + maxDelay; ; {
		p := j.aim(relay.Received, match)
		if p == nil || j.Work == nil || !j.Work.IsRepeat(&p.request) {
			return p
		}
		if j.Relay.Now() > deadline || !j.HasInput() || j.ctx.Err() != nil {
			j.miss("it met only records that were already in the output")
			return p
		}
		j.Relay.SetRule(nil)
		j.delay(pollInterval, never)
	}
}

// holdProduce loses the output of a process that commits without waiting for its producer.
func holdProduce(j *injection) (string, error) {
	p := j.aimAtNewOutput(isProduce)
	if p == nil {
		return j.miss(noProduce)
	}
	j.Relay.SetRule(func(r *relay.Request) relay.Action {
		return holdIf(r.Client == p.client && r.State == relay.Received && isProduce(r))
	})
	disturbed := false
	j.await(j.end, func() bool {
		_, rebalancing := p.client.GroupState()
		disturbed = disturbed || rebalancing
		return false
	})
	j.crash(p)
	if j.hasCommittedSince(p.client, p.request.Time) {
		return fmt.Sprintf("held the Produce requests of %s while its commit passed, and crashed it", p.client.Name), nil
	}
	if disturbed {
		j.retry("the group was rebalancing, so no commit could pass")
	}
	return fmt.Sprintf("held the Produce requests of %s, and crashed it", p.client.Name), nil
}

// rejectProduce loses the output of a process that ignores the result of a send.
func rejectProduce(j *injection) (string, error) {
	p := j.aimAtNewOutput(isProduce)
	if p == nil {
		return j.miss(noProduce)
	}
	var rejected atomic.Int64
	j.Relay.SetRule(func(r *relay.Request) relay.Action {
		if r.Client != p.client || r.State != relay.Received || !isProduce(r) {
			return relay.Pass
		}
		rejected.Add(1)
		return relay.Reject
	})
	j.sleepUntil(j.end)
	if rejected.Load() == 0 {
		return j.retry("the process ended before its Produce was rejected")
	}
	return fmt.Sprintf("rejected the Produce requests of %s with %s", p.client.Name, relay.Rejection.Message), nil
}

// failProduceRetriably reorders the output of a producer that has several requests in flight and is not idempotent. It
// holds the next Produce of each connection while others queue behind it, and then fails only that one. It does so
// repeatedly, since the requests behind may have no record with the same key, and more often if the order is at risk.
func failProduceRetriably(j *injection) (string, error) {
	const queueTime = 1100 * time.Millisecond // two bursts of the input of pawl chaos
	var failed atomic.Int64
	for strike := range 4 {
		isAtRisk := j.hasSent(func(r *relay.Request) bool { return isProduce(r) && !r.Producer.Idempotent })
		if strike >= 2 && !isAtRisk || j.aimAtNewOutput(isProduce) == nil {
			break
		}
		isPending := func(r *relay.Request) bool {
			// A broker that has never seen a producer's first batch would accept the second.
			return r.State == relay.Received && isProduce(r) && !r.Producer.HasFirstSequence && j.instanceOf(r.Client) != nil
		}
		j.Relay.SetRule(func(r *relay.Request) relay.Action { return holdIf(isPending(r)) })
		j.delay(queueTime, never)
		j.Relay.SetRule(func(r *relay.Request) relay.Action {
			if !isPending(r) || r.Held == 0 {
				return relay.Pass
			}
			r.RejectWith = kerr.NotEnoughReplicas
			if r.Producer.Acks != -1 {
				r.RejectWith = kerr.NotLeaderForPartition // Kafka counts replicas only for acks=all
			}
			failed.Add(1)
			return relay.Reject
		})
		j.delay(queueTime/2, never)
	}
	if failed.Load() == 0 {
		return j.miss("no process sent a Produce request that it could fail")
	}
	return fmt.Sprintf("held %s while others queued, and failed only those, with a retriable error", plural.Count(failed.Load(), "Produce request")), nil
}

// causeOutage lets the timeouts of all processes expire. It holds their Produce requests, or every request of an
// application that does not produce, and then drops them. A process that has committed meanwhile may have records
// only in its producer's buffer, so it crashes, but only in the first outage.
func causeOutage(j *injection) (string, error) {
	affects, what := isProduce, "the Produce requests"
	if !j.hasSent(isProduce) {
		affects, what = func(*relay.Request) bool { return true }, "all requests"
	}
	p := j.aimAtNewOutput(affects)
	if p == nil {
		return j.miss("no process sent a request that it could hold")
	}
	isAffected := func(r *relay.Request) bool {
		return r.State == relay.Received && affects(r) && j.instanceOf(r.Client) != nil
	}
	j.Relay.SetRule(func(r *relay.Request) relay.Action { return holdIf(isAffected(r)) })
	start, length := j.Relay.Now(), j.outageLength()
	j.Logf("  holding %s for up to %v", what, length)
	// mustCrash reports whether a process may have committed records that are only in its buffer. If the output does
	// not show that, an early commit is taken to be for records that were written before the outage.
	mustCrash := func(i *Instance) (must, isCertain bool) {
		skipped, known, since := true, false, p.request.Time+time.Second
		if j.Work != nil {
			skipped, known = j.Work.HasSkipped()
		}
		if known {
			since = p.request.Time
		}
		return !j.outageCrashed && (skipped || !known) && j.hasCommittedSince(i.current.client.Load(), since), known
	}
	j.delay(length, func() bool {
		return j.Work != nil && j.Relay.Now() > start+time.Second && slices.ContainsFunc(j.runningInstances(), func(i *Instance) bool {
			must, isCertain := mustCrash(i)
			return must && isCertain
		})
	})

	effect := fmt.Sprintf("held %s of every process for %v", what, min(length, (j.Relay.Now()-start).Round(time.Millisecond)))
	var crashed []string
	for _, i := range j.runningInstances() {
		if must, _ := mustCrash(i); must {
			crashed = append(crashed, i.current.client.Load().Name)
			i.Crash()
			defer i.start()
		}
	}
	j.outageCrashed = len(crashed) > 0
	if j.outageCrashed {
		effect += fmt.Sprintf(", and crashed %s, whose commits had passed", strings.Join(crashed, " and "))
	}
	end := j.Relay.Now()
	j.drop(func(r *relay.Request) bool { return isAffected(r) && r.Time <= end })
	j.sleepUntil(j.end)
	return effect, nil
}

// loseLeader loses the output of a producer that does not wait for replication. It isolates the leader to which a
// Produce is on its way, and kills it once that request could have been acknowledged.
func loseLeader(j *injection) (string, error) {
	const acknowledgeTime = time.Second
	// If the coordinator failed too, the group might return to its last offsets and repeat the lost records.
	coordinator := j.lastCoordinator()
	preferUntil := j.Relay.Now() + 2*time.Second
	p := j.aimAtNewOutput(func(r *relay.Request) bool {
		return isProduce(r) && len(r.Ranges) > 0 && (r.Broker != coordinator || r.Time > preferUntil || r.State != relay.Received)
	})
	if p == nil {
		return j.miss(noProduce)
	}
	target := p.request.Ranges[0].Partition
	leader := j.Cluster.Nodes[slices.IndexFunc(j.Cluster.Nodes, func(n *localcluster.Node) bool { return n.Addr == p.request.Broker })]
	if ok, err := leader.CanFailOver(target.Topic, target.Index); err != nil {
		return "", err
	} else if !ok {
		return j.retry("the Produce was not for a leader with an in-sync follower")
	}
	j.Cluster.Partition(leader.ID)
	isolated := j.Relay.Now()
	j.Relay.SetRule(nil)
	j.delay(acknowledgeTime, never)
	acknowledged := j.hasSent(func(r *relay.Request) bool {
		return r.Broker == leader.Addr && r.End >= isolated && r.IsWeaklyAcknowledged()
	})
	if !acknowledged && p.request.Producer.Acks != -1 {
		j.retry("the isolated leader acknowledged nothing")
	}
	if err := leader.Kill(); err != nil {
		return "", err
	}
	_, err := j.Cluster.Leader(target.Topic, target.Index) // so that the old one does not resume
	j.Cluster.Partition()
	effect := fmt.Sprintf("isolated node %d, the leader of %s/%d, before a Produce of %s, and then killed it", leader.ID, target.Topic, target.Index, p.client.Name)
	j.sleepUntil(j.end)
	return effect, errors.Join(err, leader.Start())
}

// lastCoordinator returns the address of the broker that accepted the last offset commit, or "".
func (j *injection) lastCoordinator() string {
	for _, r := range slices.Backward(j.Relay.History()) {
		if r.Kind == relay.Commit && r.Succeeded() {
			return r.Broker
		}
	}
	return ""
}
