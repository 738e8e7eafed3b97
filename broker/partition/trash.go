package partition

// The replicas of a topic in the trash stay open under its name there. Only followers and transaction markers reach them.

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/trash"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// Rename gives a topic its current name, which changes when it enters or leaves the trash.
func (t *Table) Rename(id metadata.TopicID, name string, at EventTime, out *Output) {
	tp := t.catalog.TopicsByID[id]
	if tp == nil || tp.Name == name {
		return
	}
	delete(t.catalog.Topics, tp.Name)
	t.catalog.TopicOrder = nil
	t.setName(tp, name, at, out)
	// The fetches look their partitions up again, and those of consumers fail.
	for _, p := range tp.Partitions {
		if p != nil {
			t.fetches.notifyAll(p, at, out)
		}
	}
}

// setName lists tp under a name. Another topic may still have it if several changes of the metadata are applied
// together. That one is hidden until its own change follows.
func (t *Table) setName(tp *local.Topic, name string, at EventTime, out *Output) {
	if other := t.catalog.Topics[name]; other != nil {
		t.Rename(other.ID, metadata.TrashName(name, other.ID), at, out)
	}
	tp.Name, tp.InTrash = name, metadata.IsTrashName(name)
	t.catalog.Topics[name] = tp
	t.catalog.TopicOrder = nil
}

// dirTrash is the state of the trash in one directory.
type dirTrash struct {
	evictor trash.Evictor
	// The files of a purged log do not wait for file.delete.delay.ms. purged is set until the checkpoint that removes them is
	// requested, and removedBy is then its number.
	purged    bool
	removedBy int64
}

// TrashToEvict follows each measurement of a directory. It returns the value of wire.TagTrashEvict, or nil.
func (t *Table) TrashToEvict(measured job.Dir, now clock.Instant) (ids []byte) {
	size := func(id metadata.TopicID) (bytes int64) {
		if tp := t.catalog.TopicsByID[id]; tp != nil {
			for _, p := range tp.Partitions {
				if p != nil && p.Dir == measured {
					bytes += p.View.Size()
				}
			}
		}
		return bytes
	}
	dir, state := t.catalog.Dirs[measured], &t.trash[measured]
	if state.purged {
		state.purged, state.removedBy = false, dir.RequestCheckpoint()
	}
	if dir.LastDurableCheckpoint() < state.removedBy && dir.Space.AllowsWrite(local.EssentialWrite) { // else it may never finish
		state.evictor.Postpone(now)
	}
	state.evictor.Update(t.catalog.Image, &dir.Space, size, now)
	for topic := range t.catalog.Image.Trash() {
		if state.evictor.Short && topic.InTrash() && topic.Tiered() {
			for i := range topic.Partitions {
				t.tier.Check(storage.LogID{Topic: topic.ID, Partition: i})
			}
		}
	}
	for _, d := range t.catalog.Dirs {
		if d.Online() {
			ids = append(ids, t.trash[d.Index].evictor.Request...)
		}
	}
	return ids
}
