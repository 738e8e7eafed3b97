package tier

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file decides when a tiered partition's records are copied to the object store. A leader is the tiering state of
// one partition that this node leads. An upload task writes one object, which then waits in leader.uploaded until it is
// committed, that is, until the controller has added it to the partition's list in the metadata (leader.remote).

const (
	// maxUncommitted is the number of objects at which a leader stops uploading until they are committed.
	maxUncommitted = 8
	// lowSpaceInterval is the least time between uploads of an active segment while disk space is low.
	lowSpaceInterval = time.Second
)

// The uploader gives the leaders turns to add an object to their logs, within the node's limits. A leader has one
// such task at a time, which overlaps with the commit of its earlier objects.
type uploader struct {
	m       *Manager
	queue   []*leader
	running int
	limit   rateLimit
}

// offer queues a leader that has something to upload.
func (u *uploader) offer(l *leader, local LocalLog) {
	if _, ok := l.nextUpload(local); ok && !l.awaitsUpload {
		l.awaitsUpload = true
		u.queue = append(u.queue, l)
	}
}

func (u *uploader) nextWake() clock.Instant {
	if len(u.queue) == 0 || u.running >= u.m.settings.maxUploads {
		return clock.Never
	}
	return u.limit.openAt()
}

func (u *uploader) startQueued() {
	for u.nextWake() <= u.m.at.Now {
		l := u.queue[0]
		u.queue[0], u.queue = nil, u.queue[1:]
		l.awaitsUpload = false
		local, ok := l.localLog()
		if !ok {
			continue
		}
		if next, ok := l.nextUpload(local); ok {
			u.start(l, local, next)
		}
	}
}

// An upload is the offsets [from, limit) that are due for a leader's next task. One object may hold only their start.
type upload struct {
	from, limit record.Offset
	// segment holds them. It is zero if they precede the local log; the task then searches the store for them (adopt.go).
	segment storage.SegmentInfo
}

// nextUpload returns what the leader should upload now, if anything.
func (l *leader) nextUpload(local LocalLog) (upload, bool) {
	m, from := l.m, l.uploadedEnd()
	// The list in the metadata must have room for all objects that may be uploaded or adopted before the next commit.
	hasRoom := len(l.uploaded) < maxUncommitted && len(l.remote.Objects)+maxUncommitted+maxAdopted <= metadata.MaxRemoteObjects
	enabled := l.tiered && m.settings.hasStore
	idle := l.uploading == 0 && m.at.Now >= l.uploadAt
	deletionPending := l.wantedStart > from // the log start offset is about to pass these records
	if !enabled || !idle || !hasRoom || deletionPending {
		return upload{}, false
	}
	// Offsets are missing before the local log. The search for them waits until the high watermark covers the earlier
	// leader epochs (Settled) and all uploads are committed.
	if from < local.Start {
		return upload{from: from, limit: local.Start}, local.Settled && len(l.uploaded) == 0
	}
	if local.Config.Tiering.CopyDisabled {
		return upload{}, false
	}
	// Take the first segment that is not wholly uploaded, and add up the sizes of those after it.
	var next upload
	newerBytes := int64(0)
	for s := range local.Segments {
		if next.segment.Bytes > 0 {
			newerBytes += s.Bytes
		} else if s.Next > from {
			next = upload{from, min(s.Next, local.LastStable), s}
		}
	}
	return next, next.limit > from && l.mayUpload(next, newerBytes, local)
}

// mayUpload reports whether a segment is due. newerBytes follow it in the local log.
func (l *leader) mayUpload(next upload, newerBytes int64, local LocalLog) bool {
	s, now := next.segment, l.m.at.Cluster
	switch {
	case local.FollowerStart > next.from:
		// A follower has deleted these records because they were uploaded, but the metadata has since lost those
		// objects. Upload them again at once, so that the follower does not become the leader without them.
		assert.Reached("tier: records uploaded again for a follower")
		return true
	case s.Active && l.m.at.Now < l.activeUploadAt:
		return false
	case local.SpaceLow:
		return true
	case next.limit < s.Next: // the last stable offset has not passed the segment
		return false
	case s.Active: // it would otherwise stay on disk beyond the local retention
		return LocalRetention(local).ExpiredBelow(now) >= s.Next
	}
	return copyLagReached(s, newerBytes, local, now)
}

// copyLagReached reports whether a sealed segment is old enough for its upload, or is followed by enough bytes. A negative
// copy lag stands for the local retention.
func copyLagReached(s storage.SegmentInfo, newerBytes int64, local LocalLog, now record.Timestamp) bool {
	lagMillis, lagBytes := local.Config.Tiering.CopyLagMillis, local.Config.Tiering.CopyLagBytes
	localMillis, localBytes := local.Config.LocalRetention()
	if lagMillis < 0 {
		lagMillis = localMillis
	}
	if lagBytes < 0 {
		lagBytes = localBytes
	}
	byTime := lagMillis == 0 || (lagMillis > 0 && now > 0 && int64(now-s.Newest) >= lagMillis)
	bySize := lagBytes >= 0 && newerBytes >= lagBytes
	noLimit := lagMillis < 0 && lagBytes < 0
	return byTime || bySize || noLimit
}

func (u *uploader) start(l *leader, local LocalLog, next upload) {
	m, id := u.m, l.newID()
	l.uploading = id.Nonce
	u.running++
	if next.segment.Bytes == 0 {
		m.submit(newAdoptTask(l, id, local))
		return
	}
	// An upload yields to appends, unless the disk is filling up or the lag has grown by more than the segment that
	// each roll adds.
	lagBytes := UploadLagBytes(local.View, next.from)
	l.leastLagBytes = min(l.leastLagBytes, lagBytes)
	urgent := local.SpaceLow || lagBytes-l.leastLagBytes > local.Config.SegmentBytes
	task := &uploadTask{
		leader: l, partition: l.partition(), id: id, view: local.View, from: next.from, limit: next.limit,
		maxBytes: min(m.settings.objectBytes, next.segment.Bytes), chunkBytes: m.settings.chunkBytes,
		aborted: local.Aborted, producers: local.Producers(), appendTime: next.segment.Newest,
		dir: local.Dir, urgent: urgent,
	}
	u.limit.charge(task.maxBytes, m.at.Now)
	// The active segment is uploaded at most once per interval. It may take several objects, so the interval starts
	// only with the one that reaches its end.
	if next.segment.Active && bytesFrom(next.segment, next.from) <= task.maxBytes {
		assert.Reached("tier: active segment uploaded")
		interval := m.settings.taskInterval
		if local.SpaceLow {
			interval = min(interval, lowSpaceInterval)
		}
		l.activeUploadAt = m.at.Now.Add(interval)
	}
	m.submit(task)
}

// finish ends the turn of a leader, and has the next Manager.Flush look for its further work.
func (u *uploader) finish(l *leader) {
	u.running--
	l.uploading = 0
	l.touch()
}

// done takes the result of an upload on the event loop. It adds the object to l.uploaded, unless it
// cannot be committed. The output describes the object even if its write has failed, since the store may have it
// anyway.
func (t *uploadTask) done(m *Manager, output objstore.Output, err error) {
	l := t.leader
	m.uploads.finish(l)
	objects, _ := remotelog.DecodeList(output.Meta)
	if len(objects) == 0 { // nothing was sent
		m.uploads.limit.refund(t.maxBytes)
		l.taskFailed(err)
		if !objstore.StoreFailed(err) && !l.resigned {
			m.out.ReadFailures = append(m.out.ReadFailures, ReadFailure{l.id, err})
			l.uploadAt = m.at.Now.Add(retryDelay)
		}
		return
	}
	o := objects[0]
	// An object must begin where the previous one ends. Only a log's first object may begin below t.from, because the
	// log start offset may be within a batch.
	if err == nil && o.Base < t.from && t.from > l.remote.Start {
		err = fmt.Errorf("the uploaded records end at offset %d, within the local batch that starts at %d", t.from, o.Base)
	}
	m.uploads.limit.refund(t.maxBytes - o.Bytes)
	if err != nil {
		assert.Reached("tier: upload failed")
		l.taskFailed(err)
	}
	// Meanwhile the leadership may have ended, tiering may have been disabled, or retention may have passed the object.
	if err != nil || !l.accepts(o.Generation) || o.Next <= l.uploadedEnd() {
		// A repair or another leader may yet use the object, so unless it has expired it is left to an audit.
		if key := t.partition.Key(o.ID); m.sweeper.isGarbage(key) {
			m.sweeper.delete(key)
		}
		return
	}
	m.stats.UploadedObjects++
	m.stats.UploadedBytes += o.Bytes
	l.err = nil
	l.uploaded = append(l.uploaded, o)
}

var errNoStore = errors.New("this node has no object store; set remote.log.storage.system.enable=true and pawl.remote.url")
