package tier

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// startManifest starts a task that writes a manifest, if one is needed. A manifest is an object that lists n consecutive
// objects of one level, and replaces them in the metadata. Data objects have level 0, and a manifest is one level above
// the objects that it lists.
//
// Once a level has more than n objects, the oldest n go into a manifest. With n = 3, the levels 1 0 0 0 0 become 1 1 0.
// The metadata thus grows only with the logarithm of the log's length.
func (l *leader) startManifest() {
	m, objects := l.m, l.remote.Objects
	// l.uploadAt is the end of the backoff after a failure.
	if !m.settings.hasStore || l.manifestPending() || l.repair.active() || m.at.Now < l.uploadAt {
		return
	}
	n := m.settings.manifestObjects
	for i := 0; i+n < len(objects); i++ {
		if objects[i].Level == objects[i+n].Level {
			o, data := remotelog.EncodeManifest(l.partition(), l.newID(), objects[i:i+n])
			l.writingManifest = o.Nonce
			if l.audit.running {
				l.audit.spared = append(l.audit.spared, o.Nonce)
			}
			m.submit(&manifestTask{leader: l, manifest: o, key: l.partition().Key(o.ID), data: data})
			return
		}
	}
}

// manifestPending reports whether a manifest is being written, or awaits its commit.
func (l *leader) manifestPending() bool { return l.writingManifest != 0 || l.manifest != nil }

// childrenOf returns the range [from, to) of objects that a manifest lists, or false if they are not all there.
func childrenOf(objects []remotelog.Object, manifest remotelog.Object) (from, to int, ok bool) {
	from, to = remotelog.Find(objects, manifest.Base), remotelog.Find(objects, manifest.Next)
	ok = from < to && objects[from].Base == manifest.Base && objects[from].Level == manifest.Level-1
	return from, to, ok
}

// A manifestTask writes a manifest.
type manifestTask struct {
	leader   *leader // only for done
	manifest remotelog.Object
	key      string
	data     []byte
}

func (*manifestTask) Class() objstore.Class { return objstore.Upload }
func (t *manifestTask) MemoryBytes() int64  { return int64(len(t.data)) }
func (t *manifestTask) String() string      { return fmt.Sprintf("put manifest %s", t.key) }

func (t *manifestTask) Run(s objstore.Store) (objstore.Output, error) {
	return objstore.Output{}, objstore.PutBytes(s, t.key, t.data)
}

// done takes the task's result on the event loop, and hands the manifest to the leader to commit. It deletes the object
// instead if the write failed, the leader has resigned, or the remote log has a new generation.
func (t *manifestTask) done(m *Manager, _ objstore.Output, err error) {
	l := t.leader
	l.writingManifest = 0
	l.touch() // makes the next Manager.Flush continue this leader's work
	if err != nil {
		l.taskFailed(err)
	}
	if err != nil || !l.accepts(t.manifest.Generation) {
		m.sweeper.delete(t.key)
		return
	}
	l.manifest = &t.manifest
}
