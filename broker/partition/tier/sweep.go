package tier

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	maxDeleteTasks = 32
	// maxGarbage bounds the keys that wait for their deletion. A later sweep finds those beyond it.
	maxGarbage = 4 * objstore.MaxPageObjects
	// Once maxRangeSweeps sweeps are queued, a partition is swept whole instead of range by range.
	maxRangeSweeps = 1 << 12
)

// The sweeper makes all deletions in the store, and none while that is shared with another history of the cluster.
//
// A sweep finds the objects that a user or a policy has deleted. It lists one prefix at a time and judges each key with
// isGarbage, so it needs no durable state, and repeating or interrupting it is harmless. A leader sweeps the range that
// has just expired. The active controller sweeps each topic that is deleted, and everything after its election and
// periodically.
type sweeper struct {
	m      *Manager
	queue  []string // prefixes
	queued map[string]bool

	// The current sweep, if prefix is not empty. token is that of its next page.
	prefix, token string
	listing       bool     // a task is reading a page
	unjudged      []string // the rest of the last page
	lastPage      bool

	garbage  []deleteTask  // not started yet
	deleting int           // running deleteTasks
	warnAt   clock.Instant // when a failure may next be logged

	// withheld says that garbage was dropped because the store was shared.
	withheld bool
	// unknown has the partitions that the metadata did not know during the last full sweep. The current one collects
	// them in nextUnknown.
	unknown, nextUnknown map[remotelog.Partition]Kept

	isController bool
	fullSweepAt  clock.Instant
}

func (s *sweeper) setController(active bool) {
	if active == s.isController || !s.m.settings.hasStore {
		return
	}
	s.isController, s.fullSweepAt, s.unknown = active, clock.Never, nil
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

// delete queues the deletion of an object that can never be committed, or whose records are in other objects.
func (s *sweeper) delete(key string, copies ...string) {
	if len(s.garbage) < maxGarbage {
		s.garbage = append(s.garbage, deleteTask{key, copies})
	}
}

// advance moves keys along from listing to deletion, as far as the limits allow.
func (s *sweeper) advance() {
	if s.withheld && !s.m.claims.shared() {
		s.withheld = false
		s.sweep(remotelog.Prefix)
	}
	if now := s.m.at.Now; now >= s.fullSweepAt {
		s.fullSweepAt = now.Add(s.m.settings.sweepInterval)
		s.sweep(remotelog.Prefix)
	}
	s.collectGarbage()
	s.startDeletes()
	s.collectGarbage() // there may be room again
	s.listNextPage()
}

// collectGarbage moves the garbage among the listed keys to s.garbage.
func (s *sweeper) collectGarbage() {
	for ; len(s.unjudged) > 0 && len(s.garbage) < maxGarbage/2; s.unjudged = s.unjudged[1:] {
		key := s.unjudged[0]
		p, _, _ := remotelog.ParseKey(key)
		if s.isGarbage(key) {
			s.garbage = append(s.garbage, deleteTask{key: key})
		} else if s.prefix == remotelog.Prefix && s.isUnknown(p) {
			if s.nextUnknown == nil {
				s.nextUnknown = map[remotelog.Partition]Kept{}
			}
			kept := s.nextUnknown[p]
			kept.add(key)
			s.nextUnknown[p] = kept
		}
	}
}

func (s *sweeper) isUnknown(p remotelog.Partition) bool {
	_, known := s.m.image.Partition(p.Topic, p.Partition)
	return !known && !s.m.image.Deleted(p.Topic)
}

// UnknownObjects returns, on the active controller, the objects of partitions that the metadata has never had. An
// operator may delete them, so it leaves out the partitions that were recovered since the sweep.
func (m *Manager) UnknownObjects() (all Kept) {
	for p, kept := range m.sweeper.unknown { //pawl:unordered a sum and a minimum
		if m.sweeper.isUnknown(p) {
			all = Kept{all.Objects + kept.Objects, min(cmp.Or(all.First, kept.First), kept.First)}
		}
	}
	return all
}

func (s *sweeper) startDeletes() {
	if len(s.garbage) > 0 && s.m.claims.shared() {
		s.garbage, s.withheld = nil, true
	}
	if len(s.garbage) == 0 || !s.m.claims.current() {
		return
	}
	for ; len(s.garbage) > 0 && s.deleting < maxDeleteTasks; s.garbage = s.garbage[1:] {
		s.deleting++
		s.m.submit(s.garbage[0])
	}
}

// listNextPage continues the current sweep or begins the next, once all keys of the last page have been examined.
func (s *sweeper) listNextPage() {
	if s.listing || len(s.unjudged) > 0 {
		return
	}
	if s.lastPage {
		if s.prefix == remotelog.Prefix && s.isController {
			if s.unknown = s.nextUnknown; len(s.unknown) > 0 {
				s.fullSweepAt = min(s.fullSweepAt, s.m.after(keptIntervals))
			}
		}
		s.nextUnknown = nil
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

// isGarbage reports whether a user or a policy has deleted an object's records. A true result holds for every later
// image too, so a stale image only delays a deletion.
func (s *sweeper) isGarbage(key string) bool {
	p, id, _ := remotelog.ParseKey(key)
	if s.m.image.Deleted(p.Topic) {
		return true
	}
	log := s.m.image.RemoteLog(p.Topic, p.Partition)
	return log != nil && isExpired(log, id)
}

// isExpired reports whether an object ends at or below the log start offset, or tiering was disabled after its upload.
func isExpired(log *metadata.RemoteLog, id remotelog.ID) bool {
	return id.Generation < log.Generation || id.Generation == log.Generation && id.Next <= log.Start
}

// failed reports an error that is not a failure of the whole store. The next sweep repeats the work.
func (s *sweeper) failed(err error) {
	if s.m.at.Now < s.warnAt {
		return
	}
	s.warnAt = s.m.at.Now.Add(time.Minute) // a hold may cover thousands of objects
	s.m.out.LogEntries = append(s.m.out.LogEntries, component.LogEntry{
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
type deleteTask struct {
	key string
	// copies are the keys of the objects that make it redundant. One may be lost while the task waits, as in an outage.
	copies []string
}

func (deleteTask) Class() objstore.Class { return objstore.Cleanup }
func (deleteTask) MemoryBytes() int64    { return 0 }
func (t deleteTask) String() string      { return "delete " + t.key }

func (t deleteTask) Run(s objstore.Store) (objstore.Output, error) {
	for _, key := range t.copies {
		if _, err := s.Get(key, 0, 1); err != nil {
			return objstore.Output{}, err
		}
	}
	return objstore.Output{}, s.Delete(t.key)
}

func (t deleteTask) done(m *Manager, _ objstore.Output, err error) {
	s := &m.sweeper
	s.deleting--
	switch {
	case objstore.StoreFailed(err):
		s.delete(t.key, t.copies...)
	case errors.Is(err, objstore.ErrNotFound): // a copy has expired or is lost, so the next audit decides again
	case err != nil:
		s.failed(err)
	default:
		m.stats.DeletedObjects++
	}
}
