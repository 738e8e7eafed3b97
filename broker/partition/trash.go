package partition

// The replicas of a topic in the trash stay open under its name there. Only followers and transaction markers reach them.

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/control/trash"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/job"
)

// Rename gives a topic its current name, which changes when it enters or leaves the trash.
func (t *Table) Rename(id metadata.TopicID, name string, at Moment, out *Out) {
	tp := t.topicsByID[id]
	if tp == nil || tp.Name == name {
		return
	}
	delete(t.topics, tp.Name)
	t.topicOrder = nil
	t.setName(tp, name, at, out)
	// The fetches look their partitions up again, and those of consumers fail.
	for _, p := range tp.partitions {
		if p != nil {
			t.fetches.notifyAll(p, at, out)
		}
	}
}

// setName lists tp under a name. Another topic may still have it if several changes of the metadata are applied
// together. That one is hidden until its own change follows.
func (t *Table) setName(tp *topic, name string, at Moment, out *Out) {
	if other := t.topics[name]; other != nil {
		t.Rename(other.ID, metadata.TrashName(name, other.ID), at, out)
	}
	tp.Name, tp.inTrash = name, metadata.IsTrashName(name)
	t.topics[name] = tp
	t.topicOrder = nil
}

// clientName returns the name under which a request in progress has found the topic.
func (tp *topic) clientName() string {
	if tp.inTrash {
		return metadata.OriginalName(tp.Name)
	}
	return tp.Name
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
		if tp := t.topicsByID[id]; tp != nil {
			for _, p := range tp.partitions {
				if p != nil && p.dir == measured {
					bytes += p.view.Size()
				}
			}
		}
		return bytes
	}
	dir := t.dirs[measured]
	if dir.trash.purged {
		dir.trash.purged, dir.trash.removedBy = false, dir.RequestCheckpoint()
	}
	if dir.LastDurableCheckpoint() < dir.trash.removedBy && dir.Space.AllowsWrite(essentialWrite) { // else it may never finish
		dir.trash.evictor.Postpone(now)
	}
	dir.trash.evictor.Update(t.image, &dir.Space, size, now)
	for _, d := range t.dirs {
		if d.Online() {
			ids = append(ids, d.trash.evictor.Request...)
		}
	}
	return ids
}
