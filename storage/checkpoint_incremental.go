package storage

// Full and incremental checkpoints are both committed by replacing the file "checkpoint" alone. The base is replaced
// only while that file holds a full checkpoint, which needs no base, so a crash cannot leave the two inconsistent.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	baseName           = "checkpoint.base"
	incrementalVersion = 5
	// maxIncrementalRatio forces a full checkpoint once the incremental ones add up to this multiple of the base's
	// size. A log that has changed once would otherwise be written for ever.
	maxIncrementalRatio = 8
)

// A checkpointBase describes the last full checkpoint, which becomes the base if it has at least minBytes.
type checkpointBase struct {
	number   checkpointNumber
	minBytes int64
	// changed holds the logs that have changed since, including the deleted ones.
	changed map[LogID]struct{}

	// The checkpointWriter sets these under checkpointQueue.mu.
	crc              uint32 // of its payload
	bytes            int64
	incrementalBytes int64 // the total size of the incremental checkpoints since
	sharedBytes      int64 // how much of that is shared parts, which a new base would save

	shared partSet // references to its shared parts; only the checkpointWriter uses it
}

// markChanged includes a log in the incremental checkpoints.
func (lw *logWriter) markChanged(id LogID) {
	if lw.base != nil {
		lw.base.changed[id] = struct{}{}
	}
}

// encodePending encodes the payload of a new checkpoint. It decides whether the checkpoint is incremental or full, and
// whether a full one may become the base.
func (cs *checkpointStarter) encodePending(c *pendingCheckpoint) {
	if cs.mayBeIncremental() {
		assert.Reached("storage: incremental checkpoint")
		c.payload = cs.encodeIncremental()
		c.incremental, c.base = true, cs.writer.base
		return
	}
	c.payload = cs.encodeLogs(nil, cs.sortedLogIDs(), cs.writer.journal.Seq(), cs.writer.journal.Last())
	if minBytes := cs.options.MinBaseBytes; minBytes > 0 {
		c.base = &checkpointBase{number: c.number, minBytes: minBytes, changed: map[LogID]struct{}{}}
	}
	cs.writer.base = c.base
}

// completePayload encodes the snapshots of a checkpoint, and records what depends on them.
func (cw *checkpointWriter) completePayload(c *pendingCheckpoint) {
	var inBase partSet
	if c.incremental {
		inBase = c.base.shared
	}
	parts, written := inBase.abbreviate(c.payload.parts())
	c.encoded = encodeCheckpoint(parts)
	var size, sharedBytes int64
	for _, part := range parts {
		if part.IsShared() {
			sharedBytes += int64(len(part.Data))
		}
	}
	var crc uint32
	for _, part := range c.encoded {
		size += int64(len(part))
		crc = crc32.Update(crc, castagnoli, part)
	}
	cw.queue.mu.Lock()
	defer cw.queue.mu.Unlock()
	if cw.queue.begun == nil { // no later checkpoint has begun
		cw.queue.lastBytes = size
	}
	if c.incremental {
		c.base.incrementalBytes += size
		c.base.sharedBytes += sharedBytes
	} else if c.base != nil {
		c.base.crc, c.base.bytes, c.base.shared = crc, size, written
	}
}

// mayBeIncremental reports whether a base is durable, and an incremental checkpoint is worth while.
func (cs *checkpointStarter) mayBeIncremental() bool {
	cs.queue.mu.Lock()
	defer cs.queue.mu.Unlock()
	base := cs.writer.base
	if base == nil || base.number != cs.queue.durableBase || cs.options.MinBaseBytes <= 0 {
		return false
	}
	return base.incrementalBytes < maxIncrementalRatio*base.bytes && base.sharedBytes < base.bytes
}

// encodeIncremental encodes the CRC of the base, the ids of the logs that have changed since the base, and then
// a checkpoint of those of them that still exist.
func (cs *checkpointStarter) encodeIncremental() *checkpointPayload {
	changed := sortedIDs(cs.writer.base.changed)
	b := binary.BigEndian.AppendUint32(nil, incrementalVersion)
	b = binary.BigEndian.AppendUint32(b, cs.writer.base.crc)
	b = binary.BigEndian.AppendUint32(b, uint32(len(changed)))
	for _, id := range changed {
		b = id.appendTo(b)
	}
	existing := slices.DeleteFunc(changed, func(id LogID) bool { return cs.logs[id] == nil })
	return cs.encodeLogs(b, existing, cs.writer.journal.Seq(), cs.writer.journal.Last())
}

// updateBase replaces or removes the base after the full checkpoint c has become durable. Without space for a new
// base, the next checkpoint is a full one too.
func (cw *checkpointWriter) updateBase(c *pendingCheckpoint) error {
	becomesBase := c.base != nil && c.base.bytes >= c.base.minBytes
	if err := cw.removeFiles([]string{baseName, baseName + checkpoint.Suffix}); err != nil || !becomesBase {
		return err
	}
	switch err := checkpoint.WriteParts(cw.fs, baseName, c.encoded); {
	case errors.Is(err, ErrNoSpace):
		return nil
	case err != nil:
		return err
	}
	cw.queue.mu.Lock()
	defer cw.queue.mu.Unlock()
	cw.queue.durableBase = c.number
	return nil
}

// An incrementalCheckpoint is the payload of a checkpoint with incrementalVersion.
type incrementalCheckpoint struct {
	baseCRC uint32
	changed map[LogID]bool // the logs to leave out of the base
	payload []byte         // a checkpoint of the logs that take their place
}

// decodeIncremental reports false if b is not an incremental checkpoint.
func decodeIncremental(b []byte) (c incrementalCheckpoint, ok bool) {
	r := &payloadReader{rest: b}
	if r.u32() != incrementalVersion {
		return c, false
	}
	c = incrementalCheckpoint{baseCRC: r.u32(), changed: map[LogID]bool{}}
	for n := r.u32(); n > 0 && !r.failed; n-- {
		c.changed[r.logID()] = true
	}
	c.payload = r.rest // empty after a failure, which decodeCheckpoint rejects
	return c, true
}

// loadCheckpoint is decodeCheckpoint that completes an incremental checkpoint from its base in fsys. The error
// matches errMalformedCheckpoint if a payload cannot be decoded. It is a *CorruptionError if the base is missing, corrupt
// or not the one that the checkpoint names.
func (s *logSet) loadCheckpoint(fsys vfs.FS, payload []byte) (c decodedCheckpoint, err error) {
	parts, shared := checkpointParts(payload), partSet{}
	incremental, ok := decodeIncremental(parts[0].Data)
	if !ok {
		return s.decodeParts(parts, shared)
	}
	payload, err = checkpoint.Read(fsys, baseName)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return c, &CorruptionError{File: baseName, What: "missing, but the checkpoint is incremental"}
	case err != nil:
		return c, err
	case crc32.Checksum(payload, castagnoli) != incremental.baseCRC:
		return c, &CorruptionError{File: baseName, What: fmt.Sprintf("the checkpoint needs the base with crc %#08x", incremental.baseCRC)}
	}
	assert.Reached("storage: incremental checkpoint loaded")
	base, err := s.decodeParts(checkpointParts(payload), shared)
	if err != nil {
		return c, err
	}
	parts[0].Data = incremental.payload
	if c, err = s.decodeParts(parts, shared); err != nil {
		return c, err
	}
	unchanged := slices.DeleteFunc(base.logs, func(l *Log) bool { return incremental.changed[l.state.logID()] })
	c.logs = append(c.logs, unchanged...)
	slices.SortFunc(c.logs, func(a, b *Log) int { return compareLogIDs(a.state.logID(), b.state.logID()) })
	return c, nil
}

// decodeParts is decodeCheckpoint for the result of checkpointParts. shared has the parts of the base, and gains the new ones.
func (s *logSet) decodeParts(parts []Part, shared partSet) (decodedCheckpoint, error) {
	if slices.ContainsFunc(parts, func(p Part) bool { return p.isReference() && shared[p.key()].IsShared() }) {
		assert.Reached("storage: shared part loaded from the base")
	}
	parts, complete := shared.resolve(parts)
	if !complete {
		return decodedCheckpoint{}, fmt.Errorf("%w: it refers to a part that does not exist", errMalformedCheckpoint)
	}
	c, err := s.decodeCheckpoint(parts[0].Data, parts[1:]...)
	c.shared = shared
	return c, err
}

// asCheckpointDamage reports a checkpoint that cannot be decoded as corrupt, and passes other errors through.
func asCheckpointDamage(err error) error {
	if errors.Is(err, errMalformedCheckpoint) {
		return &CorruptionError{File: checkpointName, What: err.Error()}
	}
	return err
}
