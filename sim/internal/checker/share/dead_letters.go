package share

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// letterHeaderPrefix begins the names of the headers that describe a dead letter (KIP-1191).
const letterHeaderPrefix = "__dlq.errors."

// letterHeaders is the number of those headers.
const letterHeaders = 7

// DeadLetterCommitted checks a committed record of the dead-letter topic. Its headers must name a record that a share
// partition has discarded, and it must be a faithful copy of that record.
func (c *Checker) DeadLetterCommitted(letter record.Record) {
	now := c.tick()
	described, own := splitHeaders(letter)
	index, indexErr := strconv.Atoi(described["partition"])
	number, offsetErr := strconv.ParseInt(described["offset"], 10, 64)
	if len(described) != letterHeaders || indexErr != nil || offsetErr != nil {
		c.host.Violate(CheckLetterCopy, "a dead letter lacks its description: %q", described)
		return
	}
	offset := record.Offset(number)

	isDiscarded, isFaithful := false, false
	for _, p := range c.ordered {
		sameTopic := p.topic == described["topic"] && metadata.TopicID(p.Log.Topic).String() == described["topic.id"]
		isNamed := p.Group == described["group"] && sameTopic && int(p.Log.Partition) == index
		if !isNamed || !p.mayHaveLetter(offset) {
			continue
		}
		isDiscarded = true
		if p.isCopiedBy(offset, letter, own) {
			isFaithful = true
			p.letters[offset] = now
		}
	}
	switch {
	case !isDiscarded:
		c.host.Violate(CheckDeadLetters, "a dead letter's record was not stored as archiving: %q", described)
	case !isFaithful:
		c.host.Violate(CheckLetterCopy, "a dead letter differs from its record: %q has key %q and headers %q", described, letter.Key, own)
	default:
		c.host.Count("dead letter")
	}
}

// mayHaveLetter reports whether a record was stored as archiving. A state epoch's last write leaves no trace if the
// coordinator stores it in one record with the reset, so there it is enough that the record was discarded.
func (p *partition) mayHaveLetter(offset record.Offset) bool {
	return slices.ContainsFunc(p.epochs, func(e *stateEpoch) bool {
		r := e.records[offset]
		return r != nil && (r.wasArchiving || e.endedAt != 0 && p.isDiscarded(r))
	})
}

// isDiscarded reports whether a record may have been rejected or have reached the delivery limit.
func (p *partition) isDiscarded(r *recordState) bool {
	return r.rejects > 0 || r.attempts >= p.group.minLimit && r.attempts > 0
}

// splitHeaders returns the headers that describe a dead letter, by the end of their names, and the record's own.
func splitHeaders(r record.Record) (described map[string]string, own []record.Header) {
	described = map[string]string{}
	for key, value := range r.Headers() {
		if name, ok := strings.CutPrefix(string(key), letterHeaderPrefix); ok {
			described[name] = string(value)
		} else {
			own = append(own, record.Header{Key: string(key), Value: value})
		}
	}
	return described, own
}

// isCopiedBy reports whether a dead letter has what it must keep of the record at an offset. It may be empty if the
// log has lost the record.
func (p *partition) isCopiedBy(offset record.Offset, letter record.Record, headers []record.Header) bool {
	original := p.committed(offset)
	isBare := letter.Key == nil && letter.Value == nil
	if isBare && headers == nil && p.log.MayBeRemoved(original) {
		return true
	}
	_, want := splitHeaders(original.Record)
	sameHeader := func(a, b record.Header) bool { return a.Key == b.Key && sameField(a.Value, b.Value) }
	isCopy := sameField(letter.Key, original.Key) && sameField(letter.Value, original.Value)
	return slices.EqualFunc(headers, want, sameHeader) && (isCopy || isBare && p.group.everWithoutCopies)
}

// sameField tells a null field from an empty one.
func sameField(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
