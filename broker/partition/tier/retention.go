package tier

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// The leader of a tiered partition applies two kinds of retention. Total retention (retention.ms and retention.bytes)
// deletes records from both the object store and the disk. Local retention (local.retention.ms and
// local.retention.bytes) deletes only the local copy of uploaded records.
//
// l.remote lists the uploaded objects. An object holds record batches, or is a manifest that lists further objects.
// Ages are measured at l.m.at.Cluster, the wall time that the cluster agrees on. While that is unknown it is 0, and
// nothing expires by age.

// expiredBelow returns the offset below which total retention deletes all records, or 0. The oldest records expire
// first: whole objects, and then whole local segments that are not uploaded.
//
// It needs the store only for a manifest that has partly expired. No local record has expired in that case, so an
// outage keeps nothing on disk that retention would free.
func (l *leader) expiredBelow(local LocalLog) record.Offset {
	cfg := local.Config
	if !cfg.Delete || cfg.RetentionMillis < 0 && cfg.RetentionBytes < 0 {
		return 0
	}
	// A segment that is partly uploaded does not count, so that no byte counts twice.
	end, newerBytes := l.remote.End(), int64(0)
	for s := range local.Segments {
		if s.Base >= end {
			newerBytes += s.Bytes
		}
	}
	start := min(l.expiredObjects(l.remote.Objects, newerBytes, cfg), local.HighWatermark)
	if len(l.remote.Objects) > 0 && start < end { // an object is retained, and so is everything after it
		return start
	}
	notUploaded := local.Log
	notUploaded.Segments = func(yield func(storage.SegmentInfo) bool) {
		local.Segments(func(s storage.SegmentInfo) bool {
			if s.Next <= end {
				return true // skip an uploaded segment
			}
			return yield(s)
		})
	}
	return max(start, notUploaded.ExpiredBelow(l.m.at.Cluster))
}

// expiredObjects returns the offset at which the expired prefix of objects ends, or 0. newerBytes is the size of the
// log after the last of them.
func (l *leader) expiredObjects(objects []remotelog.Object, newerBytes int64, cfg *metadata.TopicConfig) (start record.Offset) {
	now := l.m.at.Cluster
	tooOld := func(t record.Timestamp) bool {
		return cfg.RetentionMillis >= 0 && now > 0 && int64(now-t) > cfg.RetentionMillis
	}
	tooLarge := func(bytes int64) bool { return cfg.RetentionBytes >= 0 && bytes >= cfg.RetentionBytes }
	for _, o := range objects {
		newerBytes += o.Bytes
	}
	for _, o := range objects {
		newerBytes -= o.Bytes // now the size of the log after o
		if o.Next <= l.remote.Start || tooOld(o.Newest) || tooLarge(newerBytes) {
			start = o.Next
			continue
		}
		// o has not expired as a whole. If it is a manifest (Level > 0), some of the objects that it lists may have.
		// Its Oldest is that of the first of them, and says nothing about the rest once that one is deleted.
		mayHaveExpired := tooOld(o.Oldest) || o.Base < l.remote.Start || tooLarge(newerBytes+o.Bytes)
		if o.Level == 0 || !mayHaveExpired {
			return start
		}
		children, err := l.expiringChildren(o)
		if err != nil {
			return start
		}
		assert.Reached("tier: retention reads a manifest")
		start = max(start, l.expiredObjects(children, newerBytes, cfg))
		if start < o.Next {
			return start
		}
	}
	return start
}

type loadedManifest struct {
	id       remotelog.ID
	children []remotelog.Object
}

// expiringChildren returns the objects of a manifest on the path to the log start offset. The leader keeps that path,
// which is about as large as its metadata. In the cache, the paths of many partitions would evict each other before any
// is complete.
func (l *leader) expiringChildren(o remotelog.Object) ([]remotelog.Object, error) {
	if kept := l.expiring[o.Level]; kept.id == o.ID {
		return kept.children, nil
	}
	children, err := l.m.Reader.children(l.id, o)
	if err != nil {
		return nil, err
	}
	if l.expiring == nil {
		l.expiring = map[uint8]loadedManifest{}
	}
	l.expiring[o.Level] = loadedManifest{o.ID, children}
	return children, nil
}

// LocalRetention returns the local log with the local retention as its policy.
func LocalRetention(local LocalLog) LocalLog {
	cfg := metadata.TopicConfig{Delete: true}
	cfg.RetentionMillis, cfg.RetentionBytes = local.Config.LocalRetention()
	local.Config = &cfg
	return local
}

// deleteLocal deletes the local records that are below the log start offset, and those known to be in the store that
// local retention does not keep. Followers take their start offset from the leader.
func (l *leader) deleteLocal(local LocalLog) {
	start := l.remote.Start
	switch uploaded := min(l.remote.End(), local.HighWatermark); {
	// Local retention does not apply if tiering is off, or if the topic's configuration may be out of date.
	case !l.tiered || !local.MetadataRecent:
	// A replica is short of disk space, so delete everything that is uploaded.
	case local.SpaceLow:
		start = max(start, uploaded)
	default:
		deletable := LocalRetention(local)
		deletable.HighWatermark = uploaded // retention stops at the high watermark
		start = max(start, deletable.ExpiredBelow(l.m.at.Cluster))
	}
	if tiering := local.Config.Tiering; tiering != l.presence.settings { // a new limit may free much at once
		l.presence.settings, l.presence.until = tiering, 0
	}
	start = l.presentBelow(max(local.Start, l.remote.Start), start, local.SpaceLow)
	if start = min(start, local.HighWatermark); start > local.Start {
		l.m.out.DeleteLocal = append(l.m.out.DeleteLocal, LocalStart{l.id, start})
	}
}

// UploadLagBytes estimates the size of the sealed segments, or their parts, from the offset end on.
func UploadLagBytes(v storage.View, end record.Offset) (bytes int64) {
	for s := range v.Segments() {
		if !s.Active && s.Next > end {
			bytes += bytesFrom(s, end)
		}
	}
	return bytes
}

// bytesFrom estimates the size of a segment from an offset on, which must be below its end.
func bytesFrom(s storage.SegmentInfo, from record.Offset) int64 {
	if from <= s.Base {
		return s.Bytes
	}
	return s.Bytes * int64(s.Next-from) / int64(s.Next-s.Base)
}
