package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// sequence accumulates the records of a decision about brokers and their partitions, which may need several
// batches. The records are ordered so that committing only a prefix is safe: a broker is fenced after the
// last partition that it led has moved, and is unfenced before the first that it will lead.
//
// The embedded draft supplies the configuration and a scratch metadata image; its own list of records is
// unused. The image includes only the records passed to applyToImage. Partition changes are not applied to it,
// so a sequence must change each partition at most once.
type sequence struct {
	*draft
	records []metadata.Record
}

func (c *Controller) newSequence(image metadata.Image) *sequence {
	return &sequence{draft: c.newDraft(image)}
}

// applyToImage applies records to the image, so that later elections take them into account.
// It does not add them to the sequence.
func (s *sequence) applyToImage(records ...metadata.Record) { s.setImage(applied(s.image, records...)) }

// applied returns the image that tentative records lead to.
func applied(image metadata.Image, records ...metadata.Record) metadata.Image {
	next, _, err := metadata.Apply(image, image.Offset(), records)
	assert.That(err == nil, "controller: tentative records do not apply to the image")
	return next
}

// prepend adds records that must be committed before those that the sequence has.
func (s *sequence) prepend(records ...metadata.Record) {
	s.records = slices.Insert(s.records, 0, records...)
}

// addChange computes the next state of p from the requested state to, with a leader election of the given
// mode, and adds its record if anything changes. electionOnline keeps the current leader if it can still lead.
// incomplete lists replicas that may lack committed records, and so must not be eligible leaders.
func (s *sequence) addChange(p *metadata.Partition, to metadata.Partition, mode electionMode, incomplete ...incompleteReplica) {
	if next := s.buildPartitionChange(p, to, mode, incomplete...); next != nil {
		s.records = append(s.records, next)
	}
}

// removeFromISRs removes nodes from all ISRs. They must already be fenced in the image.
func (s *sequence) removeFromISRs(nodes ...metadata.NodeID) {
	for i, n := range nodes {
		for p := range s.image.PartitionsOf(n) {
			isReplica := func(other metadata.NodeID) bool { return slices.Contains(p.Replicas, other) }
			if slices.ContainsFunc(nodes[:i], isReplica) {
				continue // handled with an earlier node
			}
			to := *p
			to.ISR = without(p.ISR, nodes)
			// If too few replicas remain for a comparison, the topic may allow an unclean election.
			if len(to.ISR) < len(p.ISR) || p.Leader == metadata.NoNode && p.Quorum.Active() {
				s.addChange(p, to, electionOnline)
			}
		}
	}
}

// electLeaderless elects leaders for the leaderless partitions of a node.
func (s *sequence) electLeaderless(n metadata.NodeID) {
	for p := range s.image.PartitionsOf(n) {
		if p.Leader == metadata.NoNode {
			s.addChange(p, *p, electionOnline)
		}
	}
}

// result returns the records, split into batches, with resp.
func (s *sequence) result(resp kmsg.Response) Result {
	return Result{Records: s.records, Response: resp, batches: splitIntoBatches(s.cfg, s.records)}
}

// splitIntoBatches divides records into batches within MaxRecords and MaxBytes.
func splitIntoBatches(cfg *Config, records []metadata.Record) [][]metadata.Record {
	var batches [][]metadata.Record
	start, batchBytes := 0, 0
	for i, r := range records {
		recordBytes := len(metadata.Encode([]metadata.Record{r}))
		batchFull := i-start == cfg.MaxRecords || batchBytes+recordBytes > cfg.MaxBytes
		if i > start && batchFull {
			batches = append(batches, records[start:i:i])
			start, batchBytes = i, 0
		}
		batchBytes += recordBytes
	}
	if start < len(records) {
		batches = append(batches, records[start:])
	}
	return batches
}
