package link

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkpoint is what the metadata holds about a mirror's partition, as JSON. It is stored before the appends that it
// describes, so it holds for the log of any replica.
type checkpoint struct {
	// Epoch is the source's leader epoch of the last fetched batch, or NoEpoch.
	Epoch record.LeaderEpoch `json:"epoch"`
	// First is the source's log start offset when the copy began, which becomes the mirror's.
	First record.Offset `json:"first,omitempty"`
	// [SkipFrom, SkipTo) is the last range that the source had deleted before it was copied. At first it is [0, First).
	SkipFrom record.Offset `json:"skip_from,omitempty"`
	SkipTo   record.Offset `json:"skip_to,omitempty"`
	// Lost counts the skipped offsets from First on.
	Lost int64 `json:"lost,omitempty"`

	// Clean is the copy's storage.Compaction.Clean, if the source is pawl.
	Clean record.Offset `json:"clean,omitempty"`
	// Reached is a recent sample that the copy has reached. It is kept up only for compacted topics.
	Reached          sample `json:"reached"`
	MissedTombstones bool   `json:"missed_tombstones,omitempty"`
	// Holes is an offset below which the source has removed records that may have been tombstones, or 0. See keySearch.
	Holes record.Offset `json:"holes,omitempty"`

	// Failure says how the source has diverged. It is final.
	Failure string `json:"failure,omitempty"`
	// Final is stored just before a promotion. It counts only if that has succeeded.
	Final *finalState `json:"final,omitempty"`
}

// sample is a last stable offset of the source. The records from there on became stable after Time.
type sample struct {
	Offset record.Offset    `json:"offset"`
	Time   record.Timestamp `json:"time"`
	// DeleteRetentionMillis is the lowest delete.retention.ms that the source was seen to have since Time, or 0 if none.
	DeleteRetentionMillis int64 `json:"delete_retention_ms,omitempty"`
}

func readCheckpoint(image metadata.Image, topic metadata.TopicID, index int32) (cp checkpoint, err error) {
	cp.Epoch = record.NoEpoch
	if stored := image.MirrorCheckpoint(topic, index); stored.Version > 0 {
		err = json.Unmarshal(stored.Data, &cp)
	}
	return cp, err
}

func (p *pair) loadCheckpoint(image metadata.Image) {
	var err error
	p.version = image.MirrorCheckpoint(p.topic.ID, p.mirror.Partition).Version
	if p.checkpoint, err = readCheckpoint(image, p.topic.ID, p.mirror.Partition); err != nil {
		p.fail(fmt.Errorf("read the link's checkpoint: %w", err))
	}
}

// findingKeys are the keys of the fields that a status shows or a key search needs. Most checkpoints have none.
var findingKeys = [][]byte{[]byte(`"lost"`), []byte(`"missed_tombstones"`), []byte(`"holes"`), []byte(`"failure"`)}

// hasFindings spares the loops over all partitions the decoding of each checkpoint.
func hasFindings(stored []byte) bool {
	return slices.ContainsFunc(findingKeys, func(key []byte) bool { return bytes.Contains(stored, key) })
}

// copiedEnd returns the end of the mirror, without a skipped range in which it ends.
func (p *pair) copiedEnd() record.Offset {
	if p.end <= p.checkpoint.SkipTo {
		return min(p.end, p.checkpoint.SkipFrom)
	}
	return p.end
}

// saveCheckpoints fails a pair whose leader or checkpoint has changed.
func (s *session) saveCheckpoints(pairs []*pair) {
	const perRequest = 1000
	for pairs := range slices.Chunk(healthy(pairs), perRequest) {
		change := linkwire.Change{Action: linkwire.Checkpoint}
		for _, p := range pairs {
			data, _ := json.Marshal(p.checkpoint) // cannot fail for this type
			change.Checkpoints = append(change.Checkpoints, linkwire.CheckpointChange{Position: p.position(), Index: p.mirror.Partition, Data: data})
		}
		changed, err := s.change(change)
		for i, p := range pairs {
			if err != nil || slices.Contains(changed.Rejected, i) {
				p.fail(fmt.Errorf("store the link's checkpoint: %w", cmp.Or[error](err, kerr.FencedLeaderEpoch)))
			} else {
				p.version++
			}
		}
	}
}
