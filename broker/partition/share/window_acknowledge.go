package share

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file applies acknowledgements and releases locks. A window holds the delivery status of the records of one
// share partition, from its start offset on, as spans: ranges of offsets with the same status. A member holds the
// records that it has acquired, until it acknowledges them or its lock expires.
//
// A record that is rejected, or that reaches the delivery count limit, is discarded. It becomes archived, or first
// archiving if it must be written to a dead-letter topic.

// ackType is an acknowledgement type, numbered as in ShareAcknowledge.
type ackType int8

const (
	ackGap     ackType = 0 // the offset has no record
	ackAccept  ackType = 1
	ackRelease ackType = 2
	ackReject  ackType = 3
	ackRenew   ackType = 4 // KIP-1222
)

// maxAckRanges is more than the number of offsets that a member can hold in one partition. That number is the limit on
// record locks plus maxBatchOvershoot, by which an acquisition may exceed the limit to finish a batch.
const maxAckRanges = 2 * maxBatchOvershoot

// An ackRange acknowledges the offsets [from, to).
type ackRange struct {
	from, to record.Offset
	kind     ackType
}

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// parseAcks validates the acknowledgement batches of one partition, and returns them as ascending, disjoint ranges.
// mayRenew is the request's IsRenewAck.
func parseAcks(batches []ackBatch, mayRenew bool) (acks []ackRange, err error) {
	next := int64(0)
	for i := range batches {
		b := &batches[i]
		types := int64(len(b.AcknowledgeTypes))
		if b.FirstOffset < next || b.FirstOffset > b.LastOffset || b.LastOffset == math.MaxInt64 {
			return nil, fmt.Errorf("%w: acknowledged offsets %d to %d are out of order", metadata.ErrInvalidRequest, b.FirstOffset, b.LastOffset)
		}
		next = b.LastOffset + 1
		if types != 1 && types != next-b.FirstOffset {
			return nil, fmt.Errorf("%w: %d acknowledgement types for offsets %d to %d", metadata.ErrInvalidRequest, types, b.FirstOffset, b.LastOffset)
		}
		for j, t := range b.AcknowledgeTypes {
			a := ackRange{from: record.Offset(b.FirstOffset) + record.Offset(j), kind: ackType(t)}
			a.to = a.from + 1
			if types == 1 {
				a.to = record.Offset(next)
			}
			n := len(acks)
			switch {
			case a.kind < ackGap || a.kind > ackRenew:
				return nil, fmt.Errorf("%w: acknowledgement type %d", metadata.ErrInvalidRequest, t)
			case a.kind == ackRenew && !mayRenew:
				return nil, fmt.Errorf("%w: a renewal needs version 2 and IsRenewAck", metadata.ErrInvalidRequest)
			case n > 0 && acks[n-1].to == a.from && acks[n-1].kind == a.kind:
				acks[n-1].to = a.to
			case n == maxAckRanges:
				return nil, fmt.Errorf("%w: more than %d ranges of acknowledgements", metadata.ErrInvalidRequest, maxAckRanges)
			default:
				acks = append(acks, a)
			}
		}
	}
	return acks, nil
}

// acknowledge applies all of a member's acknowledgements, or none. As in Kafka, it ignores those below the start
// offset.
func (w *window) acknowledge(member string, acks []ackRange, cfg *groupConfig, now clock.Instant, stats *Stats) error {
	if err := w.checkAcks(member, acks, cfg); err != nil {
		return err
	}
	var renewed, changes []span
	for _, a := range acks {
		for s := range w.between(a.from, a.to) {
			switch a.kind {
			case ackGap:
				changes = append(changes, s.withState(archived))
			case ackAccept:
				stats.Accepted += s.len()
				changes = append(changes, s.withState(acknowledged))
			case ackRelease:
				stats.Released += s.len()
				changes = append(changes, s.released(cfg, stats).withBackoff(cfg, now))
			case ackReject:
				stats.Rejected += s.len()
				changes = append(changes, s.withState(cfg.discardedState()))
			case ackRenew:
				stats.Renewed += s.len()
				s.lockExpiry = now.Add(cfg.lockDuration)
				renewed = append(renewed, s)
			}
		}
	}
	// Both calls update the window, but only w.change marks the spans for the share coordinator to store. Locks are not
	// stored.
	w.overwrite(renewed)
	w.change(changes)
	return nil
}

// checkAcks returns Kafka's error unless the member holds every acknowledged record from the start offset on.
func (w *window) checkAcks(member string, acks []ackRange, cfg *groupConfig) error {
	for _, a := range acks {
		if a.kind == ackRenew && !cfg.mayRenew {
			return fmt.Errorf("%w: the group's share.renew.acknowledge.enable is false", wire.ErrInvalidRecordState)
		}
		if len(w.spans) > 0 && a.to > w.end() {
			return fmt.Errorf("%w: offset %d is beyond the delivered records, which end at %d", metadata.ErrInvalidRequest, a.to-1, w.end()-1)
		}
		for s := range w.between(a.from, a.to) {
			if s.state != acquired || s.owner != member {
				return fmt.Errorf("%w: the member does not hold offset %d; its lock may have expired", wire.ErrInvalidRecordState, s.from)
			}
		}
	}
	return nil
}

// released returns what an acquired span becomes when its delivery attempt has failed: available again, or discarded
// if it has reached the delivery count limit.
func (s span) released(cfg *groupConfig, stats *Stats) span {
	if s.deliveries < cfg.deliveryLimit {
		s.status = status{state: available, deliveries: s.deliveries, deliverySize: s.deliverySize}
		return s
	}
	assert.Reached("share: delivery count limit reached")
	stats.Exhausted += s.len()
	s = s.withState(cfg.discardedState())
	// Until its dead letter is written, a record remembers that it reached the limit rather than being rejected.
	s.exhausted = s.state == archiving
	return s
}

// releaseLocks releases the acquired records for which selected returns true, without a backoff, and returns their number.
func (w *window) releaseLocks(selected func(*span) bool, cfg *groupConfig, stats *Stats) (count int64) {
	var changes []span
	for i := range w.spans {
		if s := &w.spans[i]; s.state == acquired && selected(s) {
			count += s.len()
			changes = append(changes, s.released(cfg, stats))
		}
	}
	w.change(changes)
	return count
}
