package tier

import (
	"github.com/pawlbroker/pawl/broker/partition/tier/internal/objectqueue"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// A readTask reads some objects before the local retention deletes their records.
type readTask struct{ presenceTask }

func (t *readTask) done(m *Manager, output objstore.Output, err error) {
	t.leader.presence.reading = false
	t.updatePresence(m, output, err)
	m.readBacks.running--
	m.readBacks.start(m)
}

// readBacks schedules the readTasks, of which each leader has at most one. They share the store's queue with the listings that free
// a full disk, so they wait here instead.
type readBacks struct {
	waiting []*readTask // oldest first
	running int
}

func (r *readBacks) add(m *Manager, task *readTask) {
	r.waiting = append(r.waiting, task)
	r.start(m)
}

// start runs as many tasks as there may be uploads, but leaves one of the queue's slots free.
func (r *readBacks) start(m *Manager) {
	s := &m.settings
	limit := max(1, min(s.maxUploads, int(objectqueue.TransferBytes/s.objectBytes), s.maxCleanups-1))
	for len(r.waiting) > 0 && r.running < limit {
		task := r.waiting[0]
		r.waiting[0], r.waiting = nil, r.waiting[1:]
		if !task.leader.resigned {
			r.running, m.hasWork = r.running+1, true
			m.submit(task)
		}
	}
}
