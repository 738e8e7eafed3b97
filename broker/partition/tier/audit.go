package tier

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// maxAudits bounds the audits that a node runs at once, and maxCompared the objects that one of them compares.
	maxAudits   = 4
	maxCompared = 16
	// maxReported bounds the keys in the result of an audit, and the ranges in that of a repair.
	maxReported = 1000
	// keptIntervals is the number of task intervals between audits while objects are kept, so that their report ends
	// soon after their removal.
	keptIntervals = 20
)

// An audit compares a partition's objects in the store with its remote log. The leader runs one after its election and
// periodically. A missing object leads to a repair. An unlisted object is deleted only if it has no records of its own:
// it is a manifest, or the committed objects have just been read and have the same batches. Any other is kept and
// reported, because it may be the last copy of another history's records.
type audit struct {
	at      clock.Instant // when the next one is due; 0 until the leader's first advance
	running bool          // or queued
	// spared has the nonces of the manifests that may be committed although the running audit's log lacks them.
	spared []uint64
	last   auditResult
}

// Kept summarizes the objects that the metadata does not explain.
type Kept struct {
	Objects int
	First   string // a key
}

func (k *Kept) add(key string) { k.Objects, k.First = k.Objects+1, cmp.Or(k.First, key) }

// Kept returns the unexplained objects of a partition that the node leads. It returns none during a repair, which may
// need them.
func (m *Manager) Kept(id storage.LogID) Kept {
	if l := m.leaders[id]; l != nil && !l.repair.active() {
		return l.audit.last.Kept
	}
	return Kept{}
}

// outdateAudit withdraws the report of kept objects, which an operator may delete, if the change of the remote log from
// old may have committed one of them.
func (l *leader) outdateAudit(old *metadata.RemoteLog) {
	passed := func(id remotelog.ID) bool { return old.End() < id.Next && id.Next <= l.remote.End() }
	if l.repair.proposed || l.remote.Generation != old.Generation || slices.ContainsFunc(l.audit.last.Beyond, passed) {
		l.audit.last.Kept = Kept{}
		l.audit.at = min(l.audit.at, l.m.after(1)) // it also removes what a repair has replaced
	}
}

// The auditor gives the leaders turns to run their audits.
type auditor struct {
	queue   []*leader
	running int
}

func (a *auditor) offer(l *leader) {
	if l.m.settings.hasStore && l.m.at.Now >= l.audit.at && !l.audit.running && !l.repair.active() {
		l.audit.running = true
		a.queue = append(a.queue, l)
	}
}

func (a *auditor) startQueued() {
	for ; len(a.queue) > 0 && a.running < maxAudits; a.queue[0], a.queue = nil, a.queue[1:] {
		l := a.queue[0]
		local, ok := l.localLog()
		if l.audit.running = ok; !ok {
			continue
		}
		a.running++
		l.audit.at, l.audit.spared = l.m.at.Now.Add(l.m.settings.sweepInterval), []uint64{l.writingManifest}
		if l.manifest != nil {
			l.audit.spared = append(l.audit.spared, l.manifest.Nonce)
		}
		task := &auditTask{
			leader: l, log: l.remote, epoch: l.epoch, view: local.View, highWatermark: local.HighWatermark,
			pending: []uint64{l.uploading}, different: l.audit.last.Different,
		}
		for _, o := range l.uploaded {
			task.pending = append(task.pending, o.Nonce)
		}
		l.m.submit(task)
	}
}

type auditTask struct {
	leader        *leader // only for done
	log           *metadata.RemoteLog
	epoch         record.LeaderEpoch
	view          storage.View
	highWatermark record.Offset
	pending       []uint64       // the nonces of the leader's uncommitted uploads
	different     []remotelog.ID // from the last audit
}

type auditResult struct {
	Missing bool
	Garbage []remotelog.ID
	// Copies maps the key of each duplicate in Garbage to those of the committed objects with its records.
	Copies map[string][]string
	// Different has the objects whose records are not those of the log. Kept counts them, archived ones, and those in
	// Beyond, which end above the leader's high watermark.
	Different, Beyond []remotelog.ID
	Kept              Kept
	// Partial says that the audit has reached one of its limits.
	Partial bool
}

func (*auditTask) Class() objstore.Class { return objstore.Cleanup }
func (*auditTask) MemoryBytes() int64    { return 4 << 20 }
func (t *auditTask) String() string      { return "audit " + t.log.String() }

func (t *auditTask) Run(s objstore.Store) (objstore.Output, error) {
	stored, err := listPartition(s, t.log)
	if err != nil {
		return objstore.Output{}, err
	}
	leaves, manifests, err := stored.Expand(t.log.Objects, t.log.Start)
	if err != nil {
		return objstore.Output{}, err
	}
	listed := map[remotelog.ID]bool{}
	for _, o := range slices.Concat(leaves, manifests) {
		listed[o.ID] = true
	}
	res, err := t.judge(stored, leaves, slices.DeleteFunc(slices.Clone(stored.IDs), func(id remotelog.ID) bool { return listed[id] }))
	res.Missing = firstMissing(stored, leaves) != noOffset
	if res.Partial = res.Partial || len(res.Garbage) > maxReported; err != nil && len(res.Garbage) == 0 {
		return objstore.Output{}, err
	}
	for _, ids := range []*[]remotelog.ID{&res.Garbage, &res.Different, &res.Beyond} {
		*ids = (*ids)[:min(len(*ids), maxReported)]
	}
	return encodeResult(res), nil
}

// judge sorts the unlisted objects. After an error, the result is partial.
func (t *auditTask) judge(stored *remotelog.Listing, leaves []remotelog.Object, unlisted []remotelog.ID) (res auditResult, err error) {
	compared := 0
	res.Copies = map[string][]string{}
	var previous remotelog.ID // the last of res.Different
	for _, id := range unlisted {
		covering := leaves[remotelog.Find(leaves, id.Base):min(remotelog.Find(leaves, id.Next-1)+1, len(leaves))]
		// An object that follows a different one from the same uploader is not worth a download.
		differs := id.Generation > t.log.Generation || slices.Contains(t.different, id) ||
			previous.Next > 0 && id.Base == previous.Next && id.Epoch == previous.Epoch
		switch {
		case isExpired(t.log, id):
			res.Garbage = append(res.Garbage, id)
			continue
		case id.Next > t.log.End() && id.Level > 0, slices.Contains(t.pending, id.Nonce):
			continue
		case id.Next > max(t.log.End(), t.highWatermark):
			res.Beyond = append(res.Beyond, id)
			continue
		case firstMissing(stored, covering) != noOffset: // the repair may need it
			continue
		case id.Level == 0 && !differs:
			if compared++; compared > maxCompared {
				res.Partial = true
				continue
			}
			same, err := t.compare(stored, id, covering)
			if objstore.StoreFailed(err) {
				res.Partial = true
				return res, err
			}
			if errors.Is(err, objstore.ErrArchived) { // it may have any records, until it is restored
				res.Kept.add(stored.Key(id))
			}
			if err != nil { // it has just been deleted or has expired, or may be the intact copy of a corrupt object
				continue
			}
			differs = !same
		}
		switch {
		case id.Level == 0 && differs:
			res.Different, previous = append(res.Different, id), id
			res.Kept.add(stored.Key(id))
		case id.Next > t.log.End(): // it may yet be committed
		case id.Epoch <= t.epoch && id.Generation == t.log.Generation: // a later leader may have committed its own
			res.Garbage = append(res.Garbage, id)
			if key := stored.Key(id); id.Level == 0 {
				for _, o := range covering {
					res.Copies[key] = append(res.Copies[key], stored.Key(o.ID))
				}
			}
		}
	}
	return res, nil
}

// compare reports whether a data object agrees with the committed objects or, if it ends above them, with the disk.
func (t *auditTask) compare(stored *remotelog.Listing, id remotelog.ID, covering []remotelog.Object) (bool, error) {
	if id.Next > t.log.End() {
		return hasLocalRecords(stored, id, t.view)
	}
	return isDuplicate(stored, id, covering)
}

func (t *auditTask) done(m *Manager, output objstore.Output, err error) {
	l := t.leader
	m.audits.running--
	l.audit.running = false
	l.touch()
	if err != nil {
		l.audit.at = min(l.audit.at, m.at.Now.Add(retryDelay))
		if !objstore.StoreFailed(err) {
			m.sweeper.failed(err)
		}
	}
	local, ok := l.localLog()
	if err != nil || !ok || !l.accepts(t.log.Generation) {
		return
	}
	res := decodeResult[auditResult](output)
	for _, id := range res.Garbage {
		if !slices.Contains(l.audit.spared, id.Nonce) {
			assert.Reached("tier: orphan found")
			key := l.partition().Key(id)
			m.sweeper.delete(key, res.Copies[key]...)
		}
	}
	// The leader's own uploads may have passed the high watermark that the task was given.
	res.Beyond = slices.DeleteFunc(res.Beyond, func(id remotelog.ID) bool { return id.Next <= local.HighWatermark })
	for _, id := range res.Beyond {
		res.Kept.add(l.partition().Key(id))
	}
	l.logKept(res)
	progress := len(res.Garbage) > 0 && !m.claims.shared() || len(res.Different) > len(t.different)
	if res.Partial && progress {
		l.audit.at = min(l.audit.at, m.after(1))
	} else if res.Kept.Objects > 0 {
		l.audit.at = min(l.audit.at, m.after(keptIntervals))
	}
	res.Garbage, res.Copies = nil, nil
	l.audit.last = res
	if res.Missing {
		l.presence.until = 0
		l.repair.request(m.at.Now)
	}
}

// logKept logs the keys that the last audit did not report.
func (l *leader) logKept(res auditResult) {
	known := slices.Concat(l.audit.last.Different, l.audit.last.Beyond)
	for _, id := range slices.Concat(res.Different, res.Beyond) {
		if !slices.Contains(known, id) {
			l.m.log(slog.LevelWarn, "keeping an object whose records are not in the partition", l.id, slog.String("key", l.partition().Key(id)))
		}
	}
}
