package logdir

// A stray log belongs to no replica of the node, although nothing shows that it was deleted or reassigned. The metadata
// may have been rolled back, so the log may be the last copy of its records. It is kept in Dir.strays and reported, until
// its topic is deleted, the partition is assigned to the node again, or an operator purges it.

import (
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
)

// DeleteStrayLogs deletes the unopened logs of deleted topics and of replicas that have left the node, and keeps the
// others as strays. It must follow a call of OpenReplica for every local replica.
func (s *Set) DeleteStrayLogs(image metadata.Image) {
	for _, d := range s.All {
		for _, id := range sortedIDs(d.unopened) {
			_, waits := s.waiting[id]
			switch log := d.unopened[id]; {
			case waits || log == nil: // still needed, or abandoned
			case image.Deleted(id.Topic) || wasReassigned(image, log):
				assert.Reached("broker: log of a deleted topic removed at start")
				s.RemoveReplica(id)
			default:
				delete(d.unopened, id)
				d.strays[id] = log
				d.env.Log(slog.LevelWarn, "keeping a stray log that the metadata does not explain; it is not served", slog.String("log", id.String()), d.LogAttr())
			}
		}
	}
}

// wasReassigned reports whether an image that omits a log's replica is newer than the log. A reassignment has then
// removed the replica, after its records were copied, unless an unverified election has passed over them.
func wasReassigned(image metadata.Image, log *storage.RecoveredLog) bool {
	p, known := image.Partition(log.ID.Topic, log.ID.Partition)
	if known && (lastEpoch(log) > p.LeaderEpoch || epochgap.Between(lastEpoch(log), p.LeaderEpoch)) {
		assert.Reached("logdir: log is newer than the metadata")
		return false
	}
	return known && !p.MayHaveLost(lastEpoch(log))
}

// SetOpenStray sets whether a log that the partition table keeps open is reported as a stray. Its entry in Dir.strays is nil.
func (d *Dir) SetOpenStray(id storage.LogID, stray bool) {
	if delete(d.strays, id); stray {
		d.strays[id] = nil
	}
}

// reclaimStrays makes the stray logs of a partition unopened logs again.
func (s *Set) reclaimStrays(id storage.LogID) {
	for _, d := range s.All {
		if log := d.strays[id]; log != nil {
			delete(d.strays, id)
			d.unopened[id] = log
		}
	}
}

// DeleteStraysOf deletes the stray logs of topics that have been deleted.
func (s *Set) DeleteStraysOf(deleted []*metadata.Topic) {
	for _, t := range deleted {
		for _, id := range s.StrayLogs() {
			if id.Topic == t.ID {
				s.reclaimStrays(id)
				s.RemoveReplica(id)
			}
		}
	}
}

// StraysOfUnknownTopics returns the directory's stray logs that PurgeStray would delete.
func (d *Dir) StraysOfUnknownTopics(image metadata.Image) (logs []*storage.RecoveredLog) {
	for _, id := range sortedIDs(d.strays) {
		if d.isPurgeable(image, id) {
			logs = append(logs, d.strays[id])
		}
	}
	return logs
}

// isPurgeable excludes the topics that exist, whose stray logs may have records that the other replicas have lost.
func (d *Dir) isPurgeable(image metadata.Image, id storage.LogID) bool {
	_, known := image.TopicByID(id.Topic)
	return !known && d.strays[id] != nil && d.Online()
}

// PurgeStray deletes a stray log of an unknown topic, at an operator's request. It reports whether there was one.
func (s *Set) PurgeStray(image metadata.Image, id storage.LogID) bool {
	found := slices.ContainsFunc(s.All, func(d *Dir) bool { return d.isPurgeable(image, id) })
	if found {
		s.reclaimStrays(id)
		s.RemoveReplica(id)
	}
	return found
}

// StrayLogs lists the stray logs of all directories.
func (s *Set) StrayLogs() (ids []storage.LogID) {
	for _, d := range s.All {
		ids = append(ids, sortedIDs(d.strays)...)
	}
	return ids
}
