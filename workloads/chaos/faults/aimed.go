package faults

import (
	"cmp"
	"fmt"
	"sync/atomic"

	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

const noProcess, noProduce = "no instance was running", "no process sent a Produce request"

// process is the target of a fault.
type process struct {
	instance *Instance
	client   *relay.Client
	request  relay.Request // at which it was caught
}

func (p *process) owns(m relay.Member) bool { return m.Client == p.client }

// chooseProcess returns the process that the seed selects, or nil if no instance is running.
func (j *injection) chooseProcess() *process {
	i, ok := choose(j.runningInstances(), j.pick)
	if !ok {
		return nil
	}
	return &process{instance: i, client: i.current.client.Load()}
}

// aim returns the first process that has a matching request in the given state, and holds all its traffic from that
// frame on, until the rule changes. It waits for a request that the application has sent before, and
// otherwise returns nil if the first half of the step has none.
func (j *injection) aim(state relay.State, match func(*relay.Request) bool) *process {
	running := map[*supervisor]*Instance{}
	for _, i := range j.runningInstances() {
		running[i.current] = i
	}
	if len(running) == 0 {
		return nil
	}
	var caught atomic.Pointer[process]
	j.Relay.SetRule(func(r *relay.Request) relay.Action {
		for s, i := range running {
			if s.client.Load() == r.Client && r.State == state && match(r) {
				caught.CompareAndSwap(nil, &process{i, r.Client, *r})
			}
		}
		p := caught.Load()
		return holdIf(p != nil && p.client == r.Client)
	})
	isCaught := func() bool { return caught.Load() != nil }
	if j.hasSent(match) {
		j.delayUntil(isCaught)
	}
	j.await((j.start+j.end)/2, isCaught)
	p := caught.Load()
	if p == nil {
		j.Relay.SetRule(nil)
	}
	return p
}

// hasSent reports whether the history has a matching request of an instance.
func (j *injection) hasSent(match func(*relay.Request) bool) bool {
	return j.Relay.HasSeen(func(r *relay.Request) bool { return j.instanceOf(r.Client) != nil && match(r) })
}

func holdIf(condition bool) relay.Action {
	if condition {
		return relay.Hold
	}
	return relay.Pass
}

func isProduce(r *relay.Request) bool { return r.Kind == relay.Produce }

// isMidBatch reports whether the sender of a request has records that it has not committed.
func isMidBatch(r *relay.Request) bool { return isProduce(r) || r.Advances }

// hasCommitted reports whether a request has moved its group past further records, or committed a transaction.
func hasCommitted(r *relay.Request) bool {
	return r.Advances && r.Succeeded() && r.Kind != relay.TxnOffsets
}

// crashAfterCommit loses the work that a process does only after committing it.
func crashAfterCommit(j *injection) (string, error) {
	p := j.aim(relay.Applied, hasCommitted)
	if p == nil {
		return j.miss("no process committed a new offset")
	}
	j.crash(p)
	return fmt.Sprintf("crashed %s once its %s was applied", p.client.Name, p.request.Key.Name()), nil
}

// rebalance takes a process's partitions away in the middle of a batch, and delays its writes until others may have
// processed the same records. If no process is busy, it removes any member.
func rebalance(j *injection) (string, error) {
	// Holding a mere producer would be of no use, and with sarama would stop fake time.
	p := j.aim(relay.Received, func(r *relay.Request) bool { return r.InGroup && isMidBatch(r) })
	if p != nil && j.removeMembers(p.owns) > 0 {
		j.Relay.SetRule(func(r *relay.Request) relay.Action { return holdIf(r.Client == p.client && r.IsWrite()) })
		j.sleepUntil(j.end)
		return fmt.Sprintf("removed %s from its group while its %s was held", p.client.Name, p.request.Key.Name()), nil
	}
	j.Relay.SetRule(nil)
	members := j.Relay.Members()
	for i := range uint64(len(members)) {
		if m, _ := choose(members, j.pick+i); j.removeMember(m) {
			j.sleepUntil(j.end)
			return fmt.Sprintf("removed member %s from group %s", m.ID, m.Group), nil
		}
	}
	return j.miss("no process was a member of a group")
}

// wakeZombie cuts a process off, if possible in the middle of a batch, replaces it, and lets it reach the cluster again.
func wakeZombie(j *injection) (string, error) {
	// zombieTime is how long the old process runs once it is reconnected. It ends before the next fault.
	const zombieTime = minPause * 9 / 10
	p := cmp.Or(j.aim(relay.Received, isMidBatch), j.chooseProcess())
	if p == nil {
		return j.miss(noProcess)
	}
	zombie := p.instance.current
	defer zombie.kill()
	zombie.finished.Store(true)
	j.Relay.SetRule(func(r *relay.Request) relay.Action { return holdIf(r.Client == p.client) })
	j.removeMembers(p.owns)
	p.instance.start()
	replacement := p.instance.current.client.Load()
	j.delayUntil(func() bool { return replacement.HasConnected() || replacement.IsClosed() })
	j.sleepUntil(j.end)
	j.Relay.SetRule(nil)
	j.sleepUntil(j.now() + zombieTime)
	at := "next request"
	if p.request.Client != nil {
		at = p.request.Key.Name()
	}
	return fmt.Sprintf("stalled %s at its %s, started %s, and let the old process continue", p.client.Name, at, replacement.Name), nil
}
