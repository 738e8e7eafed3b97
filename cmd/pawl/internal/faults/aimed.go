package faults

import (
	"cmp"
	"fmt"
	"sync/atomic"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
)

// process is the target of a fault.
type process struct {
	instance *Instance
	client   *relay.Client
	request  string // the API at which it was caught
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
// frame on, until the rule changes. It returns nil if the first half of the step has no such request.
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
				caught.CompareAndSwap(nil, &process{i, r.Client, r.Key.Name()})
			}
		}
		p := caught.Load()
		return holdIf(p != nil && p.client == r.Client)
	})
	isCaught := func() bool { return caught.Load() != nil }
	j.await((j.start+j.end)/2, isCaught)
	if j.Relay.HasSeen(match) {
		j.delayUntil(isCaught)
	}
	p := caught.Load()
	if p == nil {
		j.Relay.SetRule(nil)
	}
	return p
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
		return "", nil
	}
	j.crash(p)
	return fmt.Sprintf("crashed %s once its %s was applied", p.client.Name, p.request), nil
}

// holdProduce loses the output of a process that commits without waiting for its producer.
func holdProduce(j *injection) (string, error) {
	p := j.aim(relay.Received, isProduce)
	if p == nil {
		return "", nil
	}
	var committed atomic.Bool
	start := j.Relay.Now() // an earlier commit may be for earlier records
	j.Relay.SetRule(func(r *relay.Request) relay.Action {
		if r.Client == p.client && r.Time > start && hasCommitted(r) {
			committed.Store(true)
		}
		return holdIf(r.Client == p.client && r.State == relay.Received && isProduce(r))
	})
	j.await(j.end, committed.Load)
	j.crash(p)
	if committed.Load() {
		return fmt.Sprintf("held the Produce requests of %s while its commit passed, and crashed it", p.client.Name), nil
	}
	return fmt.Sprintf("held the Produce requests of %s, and crashed it", p.client.Name), nil
}

// rebalance takes a process's partitions away in the middle of a batch, and delays its writes until others may have
// processed the same records. If no process is busy, it removes any member.
func rebalance(j *injection) (string, error) {
	// Holding a mere producer would be of no use, and with sarama would stop fake time.
	p := j.aim(relay.Received, func(r *relay.Request) bool { return r.InGroup && isMidBatch(r) })
	if p != nil && j.removeMembers(p.owns) > 0 {
		j.Relay.SetRule(func(r *relay.Request) relay.Action { return holdIf(r.Client == p.client && r.IsWrite()) })
		j.sleepUntil(j.end)
		return fmt.Sprintf("removed %s from its group while its %s was held", p.client.Name, p.request), nil
	}
	j.Relay.SetRule(nil)
	members := j.Relay.Members()
	for i := range uint64(len(members)) {
		if m, _ := choose(members, j.pick+i); j.removeMember(m) {
			j.sleepUntil(j.end)
			return fmt.Sprintf("removed member %s from group %s", m.ID, m.Group), nil
		}
	}
	return "", nil
}

// wakeZombie cuts a process off, if possible in the middle of a batch, replaces it, and lets it reach the cluster again.
func wakeZombie(j *injection) (string, error) {
	// zombieTime is how long the old process runs once it is reconnected. It ends before the next fault.
	const zombieTime = minPause * 9 / 10
	p := cmp.Or(j.aim(relay.Received, isMidBatch), j.chooseProcess())
	if p == nil {
		return "", nil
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
	return fmt.Sprintf("stalled %s at its %s, started %s, and let the old process continue",
		p.client.Name, cmp.Or(p.request, "next request"), replacement.Name), nil
}
