package tier

import (
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/remotelog"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	maxDeleteTasks = 32
	// maxGarbage bounds the keys that wait for their deletion. A later sweep finds those beyond it.
	maxGarbage = 4 * objstore.MaxPageObjects
	// Once maxRangeSweeps sweeps are queued, a partition is swept whole instead of range by range.
	maxRangeSweeps = 1 << 12
)

// The sweeper deletes the objects that the metadata does not need. It lists one prefix at a time and judges each key
// with isGarbage, so it needs no durable state, and repeating or interrupting a sweep is harmless.
//
// A leader sweeps the range that has just expired, and its whole partition after its election and periodically. The
// active controller sweeps each topic that is deleted, and everything after its election and periodically.
//
// An object is committed once the partition's metadata.RemoteLog lists it, directly or through manifests. Its key holds
// the remotelog.ID by which it is judged:
//
//   - Next is its end offset.
//   - Level is 0 for an object with records. One of a higher level is a manifest, which lists those of the level below.
//   - Generation counts how often tiering had been disabled for the topic, which drops all its objects.
//   - Epoch is the leader epoch of its uploader.
type sweeper struct {
	m      *Manager
	queue  []string // prefixes
	queued map[string]bool

	// The current sweep, if prefix is not empty. token is that of its next page.
	prefix, token string
	listing       bool     // a task is reading a page
	unjudged      []string // the rest of the last page
	lastPage      bool

	garbage  []string      // keys that wait for a deleteTask
	deleting int           // running deleteTasks
	warnAt   clock.Instant // when a failure may next be logged

	isController bool
	fullSweepAt  clock.Instant
}

func (s *sweeper) setController(active bool) {
	if active == s.isController || !s.m.settings.hasStore {
		return
	}
	s.isController, s.fullSweepAt = active, clock.Never
	if active {
		s.fullSweepAt, s.m.hasWork = 0, true
	}
}

func (s *sweeper) topicDeleted(id metadata.TopicID) {
	if s.isController {
		s.sweep(remotelog.TopicPrefix(id))
	}
}

// sweep queues a sweep of the keys with a prefix.
func (s *sweeper) sweep(prefix string) {
	if s.m.settings.hasStore && !s.queued[prefix] {
		s.queued[prefix], s.m.hasWork = true, true
		s.queue = append(s.queue, prefix)
	}
}

// sweepRange queues a sweep of the objects whose end offsets are from first to last.
func (s *sweeper) sweepRange(p remotelog.Partition, first, last record.Offset) {
	if len(s.queue) >= maxRangeSweeps {
		s.sweep(p.Prefix())
		return
	}
	s.sweep(p.RangePrefix(first, last))
}

func (s *sweeper) sweepObject(p remotelog.Partition, id remotelog.ID) {
	s.sweepRange(p, id.Next, id.Next)
}

// expired queues a sweep of the objects of log that end at or below its new start offset.
func (s *sweeper) expired(p remotelog.Partition, log *metadata.RemoteLog, start record.Offset) {
	if start == log.Start || len(log.Objects) == 0 {
		return
	}
	// A manifest may list expired objects even if it ends above the new start.
	if first := log.Objects[0]; first.Level > 0 || first.Next <= start {
		s.sweepRange(p, log.Start+1, min(start, log.End()))
	}
}

// delete queues the deletion of an object that can never be committed.
func (s *sweeper) delete(key string) {
	if len(s.garbage) < maxGarbage {
		s.garbage = append(s.garbage, key)
	}
}

// advance moves keys along from listing to deletion, as far as the limits allow.
func (s *sweeper) advance() {
	if now := s.m.at.Now; now >= s.fullSweepAt {
		s.fullSweepAt = now.Add(s.m.settings.sweepInterval)
		s.sweep(remotelog.Prefix)
	}
	s.collectGarbage()
	s.startDeletes()
	s.listNextPage()
}

// collectGarbage moves the garbage among the listed keys to s.garbage. It stops at a key that cannot be judged until a
// manifest has been loaded.
func (s *sweeper) collectGarbage() {
	for ; len(s.unjudged) > 0 && len(s.garbage) < maxGarbage/2; s.unjudged = s.unjudged[1:] {
		garbage, err := s.isGarbage(s.unjudged[0])
		if errors.Is(err, ErrPending) {
			break
		}
		if garbage {
			s.garbage = append(s.garbage, s.unjudged[0])
		}
	}
}

func (s *sweeper) startDeletes() {
	for ; len(s.garbage) > 0 && s.deleting < maxDeleteTasks; s.garbage = s.garbage[1:] {
		s.deleting++
		s.m.submit(deleteTask{s.garbage[0]})
	}
}

// listNextPage continues the current sweep or begins the next, once all keys of the last page have been examined.
func (s *sweeper) listNextPage() {
	if s.listing || len(s.unjudged) > 0 {
		return
	}
	if s.lastPage {
		s.prefix, s.token, s.lastPage = "", "", false
	}
	if s.prefix == "" && len(s.queue) > 0 {
		s.prefix, s.queue = s.queue[0], s.queue[1:]
		delete(s.queued, s.prefix)
	}
	if s.prefix != "" {
		s.listing = true
		s.m.submit(listTask{s.prefix, s.token})
	}
}

// isGarbage reports whether an object may be deleted. A true result holds for every later image too, so a stale image
// only delays a deletion.
//
// It never deletes the only copy of records that nobody has deleted. An object that the metadata merely does not know
// is kept, because the metadata may have been rolled back.
func (s *sweeper) isGarbage(key string) (bool, error) {
	m := s.m
	p, id, ok := remotelog.ParseKey(key)
	if !ok {
		return false, nil
	}
	if m.image.Deleted(p.Topic) {
		return true, nil
	}
	if log := m.image.RemoteLog(p.Topic, p.Partition); log != nil {
		belowStart := id.Generation == log.Generation && id.Next <= log.Start
		if id.Generation < log.Generation || belowStart {
			return true, nil
		}
	}

	// Any other object may be an upload that is about to be committed, which only the partition's leader can rule out.
	// Its image has all commits of earlier leaders, since those precede its election. l.owns covers its own uploads.
	l := m.leaders[storage.LogID(p)]
	if l == nil || id.Generation != l.remote.Generation || l.owns(id) {
		return false, nil
	}
	if id.Next > l.remote.End() {
		// An uncommitted upload is garbage only if this leader can upload its records again.
		local, ok := l.localLog()
		hasRecords := ok && local.Start <= l.remote.End() && id.Next <= local.HighWatermark
		return hasRecords && id.Epoch <= l.epoch, nil
	}
	newerLeadersManifest := id.Level > 0 && id.Epoch > l.epoch
	if id.Next <= l.remote.Start || newerLeadersManifest {
		return false, nil
	}
	// The remote log covers the object's offsets. Follow its manifests down to the object's level. If the log has
	// another object there, this one is an orphan that nothing refers to.
	found, err := m.Reader.descend(l.remote, id.Next-1, func(o remotelog.Object) bool { return o.Level > id.Level })
	if err != nil || found.object.ID == id {
		return false, err
	}
	assert.Reached("tier: orphan found")
	return true, nil
}

// failed reports an error that is not a failure of the whole store. The next sweep repeats the work.
func (s *sweeper) failed(err error) {
	if s.m.at.Now < s.warnAt {
		return
	}
	s.warnAt = s.m.at.Now.Add(time.Minute) // a hold may cover thousands of objects
	s.m.out.Lines = append(s.m.out.Lines, component.Line{
		Level: slog.LevelWarn, Text: "cannot remove unused objects", Attrs: []slog.Attr{slog.String("err", err.Error())},
	})
}

// A listTask reads a page of keys. Its output has the next token, in hexadecimal, and the keys, one on each line.
type listTask struct{ prefix, token string }

func (listTask) Class() objstore.Class { return objstore.Cleanup }
func (listTask) MemoryBytes() int64    { return 1 << 20 }
func (t listTask) String() string      { return fmt.Sprintf("list %s token=%q", t.prefix, t.token) }

func (t listTask) Run(s objstore.Store) (objstore.Output, error) {
	page, err := s.List(t.prefix, t.token)
	lines := []string{hex.EncodeToString([]byte(page.Next))}
	for _, o := range page.Objects {
		if _, _, ok := remotelog.ParseKey(o.Key); ok {
			lines = append(lines, o.Key)
		}
	}
	return objstore.Output{Meta: []byte(strings.Join(lines, "\n"))}, err
}

func (listTask) done(m *Manager, output objstore.Output, err error) {
	s := &m.sweeper
	s.listing = false
	switch {
	case objstore.StoreFailed(err): // the same page is listed again
	case err != nil:
		s.failed(err)
		s.lastPage = true
	default:
		lines := strings.Split(string(output.Meta), "\n")
		token, _ := hex.DecodeString(lines[0])
		s.token = string(token)
		s.lastPage = len(token) == 0
		s.unjudged = lines[1:]
	}
}

// A deleteTask deletes an object.
type deleteTask struct{ key string }

func (deleteTask) Class() objstore.Class { return objstore.Cleanup }
func (deleteTask) MemoryBytes() int64    { return 0 }
func (t deleteTask) String() string      { return "delete " + t.key }

func (t deleteTask) Run(s objstore.Store) (objstore.Output, error) {
	return objstore.Output{}, s.Delete(t.key)
}

func (t deleteTask) done(m *Manager, _ objstore.Output, err error) {
	s := &m.sweeper
	s.deleting--
	switch {
	case objstore.StoreFailed(err):
		s.delete(t.key)
	case err != nil:
		s.failed(err)
	default:
		m.stats.DeletedObjects++
	}
}
