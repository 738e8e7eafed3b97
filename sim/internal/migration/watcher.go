package migration

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/checker/links"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// watcher checks each batch and each change of the metadata that the destination commits.
type watcher struct {
	cluster.NopObserver
	*migration
	mirrors  map[string]metadata.Mirror // the latest of each topic name, even if its link is deleted
	stopped  bool                       // the link has been promoted or failed over as a whole
	diverged bool                       // the source may have lost fragileTopic or some of its records
}

func watch(m *migration) *watcher {
	w := &watcher{migration: m, mirrors: map[string]metadata.Mirror{}}
	m.dest.Observers = append(m.dest.Observers, w)
	m.dest.Check.Host.Replicated = func(p history.Partition, _ *cleanup.Batch) {
		if !metadata.IsInternal(p.Topic) {
			m.run.Count("link: batch on the destination")
			m.report(w.mirror(p).Verify(0))
		}
	}
	return w
}

// mirror returns what both sides have committed in a partition. The source's is of the topic id that the link has pinned.
func (w *watcher) mirror(p history.Partition) links.Mirror {
	state := w.mirrors[p.Topic]
	mirror := links.Mirror{Name: p.String(), Compacted: p.Topic == tableTopic, Writable: !state.ReadOnly()}
	if log := w.source.Check.ModelOf(storage.LogID{Topic: state.Source, Partition: p.Index}); log != nil {
		mirror.Source, mirror.SourceStart = log.CommittedFrom(0), log.Deletable
	}
	if log := w.dest.Check.ModelOf(storage.LogID{Topic: state.Topic, Partition: p.Index}); log != nil {
		mirror.Records = log.CommittedFrom(0)
	}
	return mirror
}

// ImageChanged implements cluster.Observer.
func (w *watcher) ImageChanged(*cluster.Machine) {
	image, violate := w.dest.image(), w.dest.Check.Violate
	if l, ok := image.Link(linkName); ok {
		if w.stopped && l.State != metadata.LinkStopped {
			violate(links.CheckFinal, "a stopped link is %s", l.State)
		}
		w.stopped = l.State == metadata.LinkStopped
	}
	for _, name := range allTopics {
		t, ok := image.Topic(name)
		if !ok || t.Mirror == nil {
			continue
		}
		switch old, known := w.mirrors[name]; {
		case known && !old.ReadOnly() && t.Mirror.State != old.State, w.stopped && t.Mirror.ReadOnly():
			violate(links.CheckFinal, "a topic is %s after its cutover: %s", t.Mirror.State, name)
		case t.Mirror.State == metadata.MirrorFailed && (name != fragileTopic || !w.diverged):
			violate(links.CheckDivergence, "a mirror fails without a cause: %s: %s", name, t.Mirror.Reason)
		}
		w.mirrors[name] = *t.Mirror
	}
	for user := range w.load.aclChanges {
		grant, denial := guardedACLs(user)
		if image.ACLs().Contains(grant) {
			violate(links.CheckAccess, "a grant is not confined to the mirrors: %s may write to every topic", grant.Principal)
		}
		if grant.Name = denial.Name; image.ACLs().Contains(grant) && !image.ACLs().Contains(denial) {
			violate(links.CheckAccess, "a grant lacks its denial: %s may write to %s", grant.Principal, denial.Name)
		}
	}
}

// checkRequest sees each request of an engine to the destination.
func (w *watcher) checkRequest(req kmsg.Request) {
	if deletion, ok := req.(*kmsg.DeleteRecordsRequest); ok {
		for _, t := range deletion.Topics {
			for _, entry := range t.Partitions {
				p, start := history.Partition{Topic: t.Topic, Index: entry.Partition}, record.Offset(entry.Offset)
				w.report(w.mirror(p).VerifyDeletion(start))
				w.dest.Check.Deleting(p, start)
			}
		}
	}
}

// checkLag checks that no engine reports a lag of 0 for the consumed partition before it has copied up to an offset.
func (w *watcher) checkLag(atLeast record.Offset) {
	for _, e := range w.engines.all {
		if e.Err() != nil {
			continue
		}
		for _, status := range e.Status() {
			for _, t := range status.Topics {
				for _, p := range t.Partitions {
					isBehind := t.Name == consumed.Topic && p.Partition == consumed.Index && record.Offset(p.End) < atLeast
					w.require(!isBehind || p.Lag != 0, links.CheckLag, "a mirror is behind: %s reports %+v, and the source is at %d", e.machine.Name, p, atLeast)
				}
			}
		}
	}
}
