package tier

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A new leader is held, and serves nothing, while its remote log may belong to another history than its disk or the
// store. It then reconciles them:
//
//   - An operator has elected it, and its committed records contradict the last objects. It rewinds the remote log to
//     the objects that agree. The others stay in the store, where audits report them.
//   - The metadata was rolled back, and the store has objects that continue the log. It adopts them before a producer
//     can use their offsets again.

const (
	// storeWait is how long a replica waits for the store as a mere precaution.
	storeWait = 5 * time.Second
	// adoptionWait is how long the leaders of a cluster that was rolled back wait for a store that fails.
	adoptionWait = time.Minute
)

// reconciliation is the state of a held leader.
type reconciliation struct {
	since             clock.Instant // 0 before the first advance
	running, finished bool
	adopted           bool
}

// MayBeRolledBack reports whether new leaders must be held because the metadata may be older than the store.
func (m *Manager) MayBeRolledBack() bool {
	return m.settings.hasStore && (m.self == metadata.NoNode || m.claims.unsure || m.claims.rolledBack())
}

// RolledBack reports whether the metadata is older than the store. The cluster may then issue the producer ids in
// adopted objects again.
func (m *Manager) RolledBack() bool { return m.claims.rolledBack() }

// reconcile is advance for a held leader.
func (l *leader) reconcile(local LocalLog) {
	m, r := l.m, &l.reconciliation
	r.since = cmp.Or(r.since, m.at.Now)
	deadline := r.since
	switch {
	case r.finished || !l.tiered:
	case local.Chosen:
		deadline = clock.Never
	case m.claims.unsure:
		deadline = r.since.Add(storeWait)
	case m.claims.rolledBack():
		deadline = max(r.since, m.reconciledAt).Add(adoptionWait)
	}
	if m.at.Now >= deadline && l.proposal == nil {
		r.finished = true
		m.out.Released = append(m.out.Released, l.id)
		return
	}
	l.wake(deadline)
	if r.running || l.proposal != nil || m.claims.unsure || !m.settings.hasStore || m.at.Now < l.uploadAt {
		return
	}
	if r.adopted {
		l.startManifest()
	}
	if !l.manifestPending() {
		r.running = true
		m.submit(&reconcileTask{
			leader: l, log: l.remote, view: local.View, highWatermark: local.HighWatermark,
			mayRewind: local.Chosen, mayAdopt: m.claims.rolledBack(), adopted: r.adopted,
		})
	}
}

// A reconcileTask returns the next objects of a held leader's remote log, which are the same once nothing is left to do.
type reconcileTask struct {
	leader              *leader // only for done
	log                 *metadata.RemoteLog
	view                storage.View
	highWatermark       record.Offset
	mayRewind, mayAdopt bool
	adopted             bool // an earlier task has adopted the last objects
}

func (*reconcileTask) Class() objstore.Class { return objstore.Upload }
func (*reconcileTask) MemoryBytes() int64    { return 32 << 20 }
func (t *reconcileTask) String() string      { return "reconcile " + t.log.String() }

func (t *reconcileTask) Run(s objstore.Store) (objstore.Output, error) {
	stored, err := listPartition(s, t.log)
	objects := t.log.Objects
	if err == nil && t.mayRewind {
		objects, err = t.rewind(stored)
	}
	if err == nil && t.mayAdopt && slices.Equal(objects, t.log.Objects) {
		var more []remotelog.Object
		more, err = t.continuation(stored)
		objects = slices.Concat(objects, more)
	}
	return encodeResult(objects), err
}

// rewind returns the objects without those that contradict the committed local records.
func (t *reconcileTask) rewind(stored *remotelog.Listing) ([]remotelog.Object, error) {
	objects, last := t.log.Objects, min(t.highWatermark, t.log.End())-1
	if last < max(t.log.Start, t.view.Start()) {
		return objects, nil
	}
	leaves, _, err := stored.Expand(objects[:remotelog.Find(objects, last)+1], last)
	if err != nil {
		return nil, err
	}
	epoch := epochOf(t.view.Epochs(), last)
	contradicts := leaves[0].ExcludesEpoch(epoch)
	if index, err := stored.Index(leaves[0]); objstore.StoreFailed(err) {
		return nil, err
	} else if err == nil {
		contradicts = index.EpochOf(last) != epoch && index.EpochOf(last) != record.NoEpoch
	}
	for contradicts && len(objects) > 0 {
		o := objects[len(objects)-1]
		agrees := o.Next <= t.view.Start() || o.Next <= last && o.LastEpoch == epochOf(t.view.Epochs(), o.Next-1)
		if agrees && o.Level == 0 {
			break
		}
		var children []remotelog.Object
		if o.Level > 0 { // if the manifest is lost, an adoptTask finds the objects below the local log
			if children, err = stored.Children(o); objstore.StoreFailed(err) {
				return nil, err
			}
		}
		objects = slices.Concat(objects[:len(objects)-1], children[remotelog.Find(children, t.log.Start):])
	}
	return objects, nil
}

// continuation returns the next objects to adopt. The leader discards its own log once they pass its end, so the store
// must have every local record.
func (t *reconcileTask) continuation(stored *remotelog.Listing) ([]remotelog.Object, error) {
	log, end := t.log, t.log.End()
	more, err := stored.Continuation(log.Generation, log.Start, log.Objects, min(maxAdopted, metadata.MaxRemoteObjects-len(log.Objects)))
	if len(more) == 0 || more[0].Base > max(end, t.view.Start()) && t.view.Start() < t.view.End() {
		return nil, err
	}
	if !t.adopted {
		// Without local records to compare, a second object that ends here may be the one that they continue.
		ambiguous := t.view.End() <= max(end, t.view.Start()) && len(stored.Within(log.Generation, 0, end-1, end)) > 1
		leaves, _, err := stored.Expand(log.Objects, max(log.Start, t.view.Start()))
		if err != nil || ambiguous || firstMissing(stored, leaves) < t.view.End() {
			return nil, err
		}
	}
	for i, o := range more {
		if same, err := hasLocalRecords(stored, o.ID, t.view); objstore.StoreFailed(err) {
			return nil, err
		} else if !same {
			return more[:i], nil
		}
	}
	return more, nil
}

func (t *reconcileTask) done(m *Manager, output objstore.Output, err error) {
	l, r := t.leader, &t.leader.reconciliation
	r.running = false
	l.touch()
	if err != nil {
		l.taskFailed(err)
	}
	if err != nil || l.resigned || r.finished || l.proposal != nil || l.remote.Version != t.log.Version {
		return
	}
	m.reconciledAt, l.err = m.at.Now, nil
	next := *t.log
	next.Version++
	next.Objects = append([]remotelog.Object(nil), decodeResult[[]remotelog.Object](output)...)
	if r.finished = next.End() == t.log.End(); r.finished {
		return
	}
	if r.adopted = next.End() > t.log.End(); r.adopted {
		next.Start = max(next.Start, next.Objects[0].Base)
		l.noteAdopted(next.Objects[len(t.log.Objects):])
	} else {
		m.log(slog.LevelWarn, "dropping uploaded records that contradict the elected replica; their objects are kept", l.id,
			Range{next.End(), t.log.End()}.attrs()...)
	}
	l.proposal = &next
}
