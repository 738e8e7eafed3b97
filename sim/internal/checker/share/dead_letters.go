package share

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks dead letters. A share group discards a record that a member rejects or that reaches the delivery
// count limit. The broker first stores the record's state as archiving, and then writes a copy, the dead letter, to the
// dead-letter topic.

// letterHeaderPrefix begins the names of the headers that describe a dead letter (KIP-1191).
const letterHeaderPrefix = "__dlq.errors."

// letterHeaders is the number of those headers.
const letterHeaders = 7

// DeadLetterCommitted checks a committed record of the dead-letter topic that a group names. Its headers must name a
// record that a share partition has discarded, and it must be a faithful copy of that record.
func (c *Checker) DeadLetterCommitted(letter record.Record) {
	c.checkLetter(letter, (*partition).isCopiedBy)
}

// DefaultLetterCommitted is DeadLetterCommitted for the default topic of a group. In a cluster with an authorizer, the
// dead letter must reveal no part of its record. Nor may that of a compacted topic, since it would outlive a tombstone.
func (c *Checker) DefaultLetterCommitted(group string, letter record.Record, hasAuthorizer bool) {
	described, own := splitHeaders(letter)
	revealsRecord := letter.Key != nil || letter.Value != nil || own != nil
	if hasAuthorizer && revealsRecord || described["group"] != group {
		c.host.Violate(CheckLetterPrivacy, "the default topic of group %q has %q with key %q and headers %q", group, described, letter.Key, own)
	}
	c.host.Count("dead letter in a default topic")
	c.checkLetter(letter, func(p *partition, offset record.Offset, letter record.Record, own []record.Header) bool {
		policy := c.policies[p.Log.Topic]
		if policy.alwaysCompacted && revealsRecord {
			c.host.Violate(CheckLetterPrivacy, "a default dead letter keeps a record of a compacted topic: %q", described)
		}
		mayLackCopy := policy.everLimited || c.queueEverLimited
		if hasAuthorizer || mayLackCopy && !revealsRecord || p.isCopiedBy(offset, letter, own) {
			return true
		}
		return !revealsRecord && c.host.MayLackRoom()
	})
}

func (c *Checker) checkLetter(letter record.Record, isCopy func(*partition, record.Offset, record.Record, []record.Header) bool) {
	now := c.tick() // advances the checker's logical clock
	described, own := splitHeaders(letter)
	index, indexErr := strconv.Atoi(described["partition"])
	number, offsetErr := strconv.ParseInt(described["offset"], 10, 64)
	if len(described) != letterHeaders || indexErr != nil || offsetErr != nil {
		c.host.Violate(CheckLetterCopy, "a dead letter lacks its description: %q", described)
		return
	}
	offset := record.Offset(number)

	// Search all partitions for the one that the headers name.
	isDiscarded, isFaithful := false, false
	for _, p := range c.ordered {
		sameTopic := p.topic == described["topic"] && metadata.TopicID(p.Log.Topic).String() == described["topic.id"]
		isNamed := p.Group == described["group"] && sameTopic && int(p.Log.Partition) == index
		if !isNamed || !p.mayHaveLetter(offset) {
			continue
		}
		isDiscarded = true
		if isCopy(p, offset, letter, own) {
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

// checkNoLetterPending checks that a state epoch that ends has written the dead letters of its archiving records.
func (c *Checker) checkNoLetterPending(p *partition, e *stateEpoch) {
	for _, b := range p.snapshot.Batches {
		for offset := b.Base; b.State == Archiving && offset < b.Next; offset++ {
			if !p.group.everWithoutDeadLetters && p.letters[offset] < e.since && p.committed(offset).State != cleanup.Marker {
				c.host.Violate(CheckDeadLetters, "a reset or deletion discards a pending dead letter: %v, offset %d", p, offset)
			}
		}
	}
}

// PendingLetter describes a dead letter that a share partition has yet to write, or returns "".
func (c *Checker) PendingLetter(key Key) string {
	p := c.partition(key)
	for _, b := range p.snapshot.Batches {
		if b.State == Archiving && p.current() != nil {
			return fmt.Sprintf("a dead letter stays pending without consumers: %v, offset %d", p, b.Base)
		}
	}
	return ""
}

// MaxLetterBytes is the max.message.bytes of the dead-letter topic.
const MaxLetterBytes = 2000

// mayBeOversized reports whether a record's copy may exceed MaxLetterBytes even though compression removes the runs
// of one byte from its value.
func mayBeOversized(r record.Record) bool {
	const overheadBytes = 500 // of the batch and the added headers
	size := overheadBytes + len(r.Key) + len(slices.Compact(slices.Clone(r.Value)))
	for key, value := range r.Headers() {
		size += 2 + len(key) + len(value)
	}
	return size > MaxLetterBytes
}

// mayHaveLetter reports whether the record at offset was stored as archiving. The checker cannot see the last write of
// a state epoch if the share coordinator stores it together with the reset that ends the epoch. So in an epoch that has
// ended, it is enough that the record may have been discarded.
func (p *partition) mayHaveLetter(offset record.Offset) bool {
	return slices.ContainsFunc(p.epochs, func(e *stateEpoch) bool {
		r := e.records[offset]
		return r != nil && (r.wasArchiving || e.endedAt != 0 && p.isDiscarded(r))
	})
}

// isDiscarded reports whether a record may have been rejected, or have reached the lowest delivery count limit that its
// group has ever had.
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

// isCopiedBy reports whether a dead letter has the headers, key and value of the record at offset. headers are the
// letter's, without those that describe it. The key and value may be missing if the group has ever had their copying
// disabled. The letter may be entirely empty if the record may have been removed from the log, or be too large.
func (p *partition) isCopiedBy(offset record.Offset, letter record.Record, headers []record.Header) bool {
	original := p.committed(offset)
	isBare := letter.Key == nil && letter.Value == nil
	if isBare && headers == nil && (p.log.MayBeRemoved(original) || mayBeOversized(original.Record)) {
		return true
	}
	_, want := splitHeaders(original.Record)
	sameHeader := func(a, b record.Header) bool { return a.Key == b.Key && sameField(a.Value, b.Value) }
	isCopy := sameField(letter.Key, original.Key) && sameField(letter.Value, original.Value)
	return slices.EqualFunc(headers, want, sameHeader) && (isCopy || isBare && p.group.everWithoutCopies)
}

// sameField is like bytes.Equal, except that a null field differs from an empty one.
func sameField(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
