package backup

// A log that continues after its tiered objects, as in a restored cluster, may have lost the markers of their last
// transactions. The objects list the aborted ones, so the copier takes the outcome of uploaded batches from that list,
// as consumers do.

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

var errLostMarker = transient("a transaction that was copied while it was open has lost its marker")

type outcome uint8

const (
	outcomeUnknown outcome = iota // only a marker can tell
	outcomeCommitted
	outcomeAborted
)

// abortList has the first offsets of a response's aborted transactions by producer, ascending.
type abortList map[record.ProducerID][]record.Offset

// abortListOf returns nil unless the records come from an object.
func abortListOf(p *kmsg.FetchResponseTopicPartition) abortList {
	if p.AbortedTransactions == nil {
		return nil
	}
	list := abortList{}
	for _, t := range p.AbortedTransactions {
		id := record.ProducerID(t.ProducerID)
		list[id] = append(list[id], record.Offset(t.FirstOffset))
	}
	return list
}

func (l abortList) covers(producer record.ProducerID, offset record.Offset) bool {
	return len(l[producer]) > 0 && l[producer][0] <= offset
}

// outcomeAt returns the outcome of a producer's transaction at an offset, unless it may have been decided after the cut.
func (c *copier) outcomeAt(list abortList, producer record.ProducerID, offset record.Offset) outcome {
	switch {
	case list == nil || c.target.atCut && offset >= c.target.stable:
		return outcomeUnknown
	case list.covers(producer, offset):
		return outcomeAborted
	}
	return outcomeCommitted
}

// addWithOutcome adds the next batch of a response. If its outcome is known, it is left out or made non-transactional.
func (c *copier) addWithOutcome(b record.Batch, list abortList) error {
	if !b.Transactional() || b.Count() == 0 || b.NextOffset() <= c.copy.End {
		return c.add(b)
	}
	producer := b.ProducerID()
	if marker, ok := b.Marker(); ok {
		if list.covers(producer, b.BaseOffset()) {
			list[producer] = list[producer][1:]
		}
		if c.contradicts(producer, marker) {
			return c.lostMarker()
		}
		return c.add(b)
	}
	decided := b
	switch c.outcomeAt(list, producer, b.BaseOffset()) {
	case outcomeAborted:
		assert.Reached("backup: uploaded batch is aborted")
		decided = record.Gap(b.BaseOffset(), b.NextOffset(), b.LeaderEpoch())
	case outcomeCommitted:
		decided = slices.Clone(b)
		decided.ClearTransactional()
	}
	err := c.add(decided)
	if err == nil {
		c.copy.LastCRC = b.CRC()
	}
	return err
}

// readOutcomes finds the outcomes of the copy's open transactions that have been uploaded since.
func (c *copier) readOutcomes() error {
	outcomes := map[Transaction]outcome{}
	for _, t := range c.copy.Open {
		offset := max(t.First, c.copy.Start)
		p, err := c.request(offset, 1, record.NoEpoch)
		if err == nil {
			err = kerr.ErrorForCode(p.ErrorCode)
		}
		if err == nil {
			outcomes[t] = c.outcomeAt(abortListOf(p), t.Producer, offset)
		} else if !errors.Is(err, kerr.OffsetOutOfRange) {
			return err
		}
	}
	c.copy.outcomes = outcomes
	return nil
}

func (c *copier) isDecided(t Transaction) bool { return c.copy.outcomes[t] != outcomeUnknown }

// contradicts reports whether a marker would give an open transaction the wrong outcome, and so belongs to a later one.
func (c *copier) contradicts(producer record.ProducerID, marker record.Marker) bool {
	return slices.ContainsFunc(c.copy.Open, func(t Transaction) bool {
		return t.Producer == producer && c.isDecided(t) && marker.Commit != (c.copy.outcomes[t] == outcomeCommitted)
	})
}

func (c *copier) lostMarker() error {
	assert.Reached("backup: open transaction has lost its marker")
	return c.discard(errLostMarker)
}
