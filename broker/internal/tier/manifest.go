package tier

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/remotelog"
)

// startManifest keeps the metadata small. Once a level has more objects than a manifest holds, it writes one of the
// oldest. The metadata thus has a few descriptors for each level, and levels grow with the logarithm of the log.
func (l *leader) startManifest() {
	m, objects := l.m, l.remote.Objects
	if !m.settings.hasStore || l.folding != 0 || l.manifest != nil || m.at.Now < l.uploadAt {
		return
	}
	n := m.settings.manifestObjects
	for i := 0; i+n < len(objects); i++ {
		if objects[i].Level == objects[i+n].Level {
			o, data := remotelog.EncodeManifest(l.partition(), l.newID(), objects[i:i+n])
			l.folding = o.Nonce
			m.submit(&manifestTask{leader: l, manifest: o, key: l.partition().Key(o.ID), data: data})
			return
		}
	}
}

// childrenOf returns the range [from, to) of objects that a manifest lists, or false if they are not all there.
func childrenOf(objects []remotelog.Object, manifest remotelog.Object) (from, to int, ok bool) {
	from, to = remotelog.Find(objects, manifest.Base), remotelog.Find(objects, manifest.Next)
	return from, to, from < to && objects[from].Base == manifest.Base && objects[from].Level == manifest.Level-1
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

func (t *manifestTask) done(m *Manager, _ objstore.Output, err error) {
	l := t.leader
	l.folding = 0
	l.touch()
	if err != nil {
		l.taskFailed(err)
	}
	if err != nil || !l.accepts(t.manifest.Generation) {
		m.sweeper.delete(t.key)
		return
	}
	l.manifest = &t.manifest
}
