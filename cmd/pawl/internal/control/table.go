package control

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// maxFaults bounds the table. The oldest fault that is not active makes room.
const maxFaults = 1000

// table has the faults that were ordered, and applies them to requests. It is safe for concurrent use.
type table struct {
	relay *relay.Relay

	mu     sync.Mutex // taken after the relay's lock
	faults []*fault   // oldest first
	lastID int
}

// lock also ends the faults whose duration has passed.
func (t *table) lock() (unlock func()) {
	t.mu.Lock()
	now := t.relay.Now()
	for _, f := range t.faults {
		if f.duration > 0 && now >= f.start+f.duration {
			f.Active = false
		}
	}
	return t.mu.Unlock
}

// makeRoom must succeed before add.
func (t *table) makeRoom() error {
	defer t.lock()()
	if len(t.faults) < maxFaults {
		return nil
	}
	i := slices.IndexFunc(t.faults, func(f *fault) bool { return !f.Active })
	if i < 0 {
		return fmt.Errorf("%d faults are active, which is the limit; heal first", maxFaults)
	}
	t.faults = slices.Delete(t.faults, i, i+1)
	return nil
}

func (t *table) add(f *fault) fault {
	defer t.lock()()
	t.lastID++
	f.ID, f.start = t.lastID, t.relay.Now()
	t.faults = append(t.faults, f)
	return *f
}

func (t *table) list() []fault {
	defer t.lock()()
	list := make([]fault, len(t.faults))
	for i, f := range t.faults {
		list[i] = *f
	}
	return list
}

// heal ends all faults, and releases the delayed requests.
func (t *table) heal() {
	defer t.install()
	defer t.lock()()
	for _, f := range t.faults {
		f.Active, f.healed = false, true
	}
}

// install sets the relay's rule, which also submits the held requests to it again.
func (t *table) install() { t.relay.SetRule(t.decide) }

// hit counts a hit of the oldest active fault that matches, and returns that fault or nil. The caller holds mu.
func (t *table) hit(match func(*fault) bool) *fault {
	for _, f := range t.faults {
		if f.Active && match(f) {
			f.Hits++
			f.Active = f.Hits != f.Count
			return f
		}
	}
	return nil
}

func (t *table) fails(service localcluster.Service) bool {
	defer t.lock()()
	return t.hit(func(f *fault) bool { return f.kind.service == service }) != nil
}

// decide is a relay.Rule. A request may be delayed, and then either be rejected or lose its response. Its Tag is the
// fault that has delayed it.
func (t *table) decide(r *relay.Request) relay.Action {
	defer t.lock()()
	hit := func(action relay.Action) *fault {
		return t.hit(func(f *fault) bool { return f.kind.action == action && f.selects(r) })
	}
	if r.State == relay.Applied {
		if r.Succeeded() && hit(relay.Drop) != nil {
			return relay.Drop
		}
		return relay.Pass
	}
	if r.Tag == nil {
		if f := hit(relay.Hold); f != nil {
			r.Tag = f
			time.AfterFunc(f.delay, t.install)
		}
	}
	if f, ok := r.Tag.(*fault); ok && !f.healed && t.relay.Now() < r.Time+f.delay {
		return relay.Hold
	}
	if r.Key == kmsg.Metadata && len(r.Topics) == 0 { // it has no place for an error
		return relay.Pass
	}
	if f := hit(relay.Reject); f != nil {
		r.RejectWith, r.RejectTopic, r.RejectPartition = f.err, f.Topic, f.Partition
		return relay.Reject
	}
	return relay.Pass
}

func (f *fault) selects(r *relay.Request) bool {
	partitions, hasTopic := r.Topics[f.Topic]
	return r.Time >= f.start &&
		(f.API == "" || r.Key == f.key) &&
		(f.Topic == "" || hasTopic) &&
		(f.Partition == nil || slices.Contains(partitions, *f.Partition)) &&
		(f.ClientID == "" || r.ClientID == f.ClientID)
}
