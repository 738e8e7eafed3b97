package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// sequence accumulates the records of a decision about brokers and their partitions, which may need several
// batches. The records are ordered so that committing only a prefix is safe: a broker is fenced after the
// last partition that it led has moved, and is unfenced before the first that it will lead.
//
// The embedded draft supplies the configuration and a scratch metadata image; its own list of records is
// unused. The image includes only the records passed to preview. Partition changes are not applied to it,
// so a sequence must change each partition at most once.
type sequence struct {
	*draft
	records []metadata.Record
}

func (c *Controller) sequence(m metadata.Image) *sequence { return &sequence{draft: c.draft(m)} }

// preview applies records to the image, so that later elections take them into account.
// It does not add them to the sequence.
func (s *sequence) preview(records ...metadata.Record) {
	next, _, err := metadata.Apply(s.image, s.image.Offset(), records)
	assert.That(err == nil, "controller: tentative records do not apply to the image")
	s.image = next
}

// addChange computes the next state of p from the requested state to, with a leader election of the given
// mode, and adds its record if anything changes. Mode online keeps the current leader if it can still lead.
// incomplete lists replicas that may lack committed records, and so must not be eligible leaders.
func (s *sequence) addChange(p *metadata.Partition, to metadata.Partition, mode election, incomplete ...incompleteReplica) {
	if q := s.change(p, to, mode, incomplete...); q != nil {
		s.records = append(s.records, q)
	}
}

// removeFromISRs removes nodes from all ISRs. They must already be fenced in the image.
func (s *sequence) removeFromISRs(nodes ...metadata.NodeID) {
	for i, n := range nodes {
		for p := range s.image.PartitionsOf(n) {
			before := func(other metadata.NodeID) bool { return slices.Contains(p.Replicas, other) }
			if slices.ContainsFunc(nodes[:i], before) {
				continue // handled with an earlier node
			}
			to := *p
			to.ISR = without(p.ISR, nodes)
			if len(to.ISR) < len(p.ISR) {
				s.addChange(p, to, online)
			}
		}
	}
}

// electLeaderless elects leaders for the leaderless partitions of a node.
func (s *sequence) electLeaderless(n metadata.NodeID) {
	for p := range s.image.PartitionsOf(n) {
		if p.Leader == metadata.NoNode {
			s.addChange(p, *p, online)
		}
	}
}

// result returns the records, split into batches, with resp.
func (s *sequence) result(resp kmsg.Response) Result {
	return Result{Records: s.records, Response: resp, batches: split(s.cfg, s.records)}
}

// split divides records into batches within MaxRecords and MaxBytes.
func split(cfg *Config, records []metadata.Record) [][]metadata.Record {
	var batches [][]metadata.Record
	from, size := 0, 0
	for i, r := range records {
		n := len(metadata.Encode([]metadata.Record{r}))
		if i > from && (i-from == cfg.MaxRecords || size+n > cfg.MaxBytes) {
			batches = append(batches, records[from:i:i])
			from, size = i, 0
		}
		size += n
	}
	if from < len(records) {
		batches = append(batches, records[from:])
	}
	return batches
}
