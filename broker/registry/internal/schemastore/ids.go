package schemastore

// This file keeps a schema id from getting a second meaning.
//
// A new id is one above the highest. But an unclean election may have lost the highest ids, which records and clients
// still use, so the first new id after it leaves a gap. The gap ends with a retired id whose GUID stands for that
// election, which tells later coordinators that it has been left.
//
// A cold restore or a recovery of the quorum may lose ids too. After a sign of either, the first new id follows the
// clock; see rollback. An ordinary restart skips nothing.

import (
	"crypto/md5"
	"encoding/binary"
	"math"

	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/storage/record"
)

// The size of a gap depends on the election's epoch, in case a later election loses the gap itself.
const minGapIDs, gapIDsPerEpoch, gapEpochs = 1_000_000, 10_000, 1000

// idGap is the gap of the latest unclean election.
type idGap struct {
	guid    schema.GUID
	pending int64 // the ids to skip; 0 once they have been
}

// noteElection looks for a new unclean election. The log must have been replayed.
func (s *store) noteElection(image metadata.Image) {
	t, ok := image.Topic(metadata.Schemas)
	if !ok {
		return
	}
	p, ok := image.Partition(t.ID, 0)
	if !ok || p.UncleanEpoch == 0 {
		return
	}
	guid := schema.GUID(md5.Sum(binary.BigEndian.AppendUint32(t.ID[:], uint32(p.UncleanEpoch))))
	if guid == s.gap.guid {
		return
	}
	s.gap = idGap{guid: guid}
	if _, done := first(s.schemas.from(&rw.Schema{}, always), func(row *rw.Schema) bool { return row.GUID == guid }); !done {
		s.gap.pending = minGapIDs + gapIDsPerEpoch*int64(p.UncleanEpoch%gapEpochs)
	}
}

// rollback tracks the signs that the log may be from an older copy of the cluster. The gap that follows one ends with a
// retired id, whose GUID consists of topic, recovery and the time.
type rollback struct {
	topic         [4]byte // the start of the topic's id; it tells these GUIDs from others
	seen, skipped rollbackSigns
	storeIsAhead  bool // the object store has shown a rollback since the load
	wall          record.Timestamp
}

type rollbackSigns struct {
	recovery   uint32           // rises with each recovery of the quorum
	restoredAt record.Timestamp // when the files were copied, or the object store showed a rollback
}

// observe looks for signs in the metadata.
func (r *rollback) observe(image metadata.Image, wall record.Timestamp) {
	r.seen.recovery = uint32(image.NextBrokerEpoch() / epochgap.BrokerSize)
	if !r.storeIsAhead && storeclaim.LineageOf(image).RolledBack {
		r.storeIsAhead, r.seen.restoredAt = true, wall
	}
}

func (r *rollback) needsGap() bool {
	return r.seen.recovery > r.skipped.recovery || r.seen.restoredAt > r.skipped.restoredAt
}

// gapGUID has the present time, so that the gap also counts for other nodes, whose files were copied at other times.
func (r *rollback) gapGUID() schema.GUID {
	guid := binary.BigEndian.AppendUint32(r.topic[:], r.seen.recovery)
	return schema.GUID(binary.BigEndian.AppendUint64(guid, uint64(max(r.wall, r.seen.restoredAt))))
}

// replay notes a schema that ends a gap.
func (r *rollback) replay(s *rw.Schema) {
	if s.Retired() && [4]byte(s.GUID[:]) == r.topic {
		r.skipped = rollbackSigns{binary.BigEndian.Uint32(s.GUID[4:]), record.Timestamp(binary.BigEndian.Uint64(s.GUID[8:]))}
	}
}

// skipByClock returns how many ids to skip after highest. Ids have too few bits to be times, so the next id equals the
// time modulo a period. Two histories of a cluster thus continue at different ids if they resume within one period, and
// otherwise unless they meet by chance. The period shrinks so that the skips never use up the ids.
func skipByClock(highest schema.ID, wall record.Timestamp) schema.ID {
	const millisPerID, maxPeriod = 10, 1 << 20 // about three hours
	period := min(maxPeriod, int64(math.MaxInt32-highest)>>10+1)
	return schema.ID(((int64(wall)/millisPerID-int64(highest))%period + period) % period)
}

// newID returns the id of a new schema, and writes the end of a pending gap.
func (s *store) newID(res *result) (schema.ID, error) {
	var highest schema.ID
	if last := s.schemas.last(); last != nil {
		highest = last.ID
	}
	if highest == math.MaxInt32 {
		return 0, rw.Errorf(rw.NotPermitted, "The registry has used the highest schema id")
	}
	if skipped := min(s.gap.pending, int64(math.MaxInt32-highest)/2); skipped > 0 {
		highest += schema.ID(skipped)
		res.write(schemaRecord(rw.Schema{ID: highest, GUID: s.gap.guid}))
	}
	if s.rollback.needsGap() && highest < math.MaxInt32-1 {
		highest += 1 + skipByClock(highest, s.rollback.wall)
		res.write(schemaRecord(rw.Schema{ID: highest, GUID: s.rollback.gapGUID()}))
	}
	return highest + 1, nil
}

// checkID returns an error if a schema's id means, or has ever meant, another schema.
func (s *store) checkID(added rw.Schema) error {
	old, exists := s.schemas.get(&added)
	switch {
	case added.ID <= 0:
		return rw.Errorf(rw.InvalidSchema, "The schema id %d is not positive", added.ID)
	case !exists || old.SameAs(added):
		return nil
	case old.Retired():
		return rw.Errorf(rw.NotPermitted, "Schema id %d belonged to another schema, which was permanently deleted; ids are never reused", added.ID)
	}
	return rw.Errorf(rw.NotPermitted, "Overwrite new schema with id %d is not permitted: it belongs to another schema", added.ID)
}
