package repair

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// An offset is suspected of corruption once it has been served again minRefetches times over at least
	// refetchAge. The age excludes consumers at the end of a log, which all fetch the same offset at once.
	refetchAge   = time.Second
	minRefetches = 3
)

// refetchTable notices consumers that do not get past an offset, which is the only sign that their checksums
// fail: Kafka's protocol has no way to say so. It is a small hash table by partition. Each slot follows one
// offset of one log, with the time when it was first served and the number of repetitions.
type refetchTable [64]struct {
	log    storage.LogID
	offset record.Offset
	since  clock.Instant
	count  int
}

// RecordServed notes that a consumer was sent records from an offset. If that keeps happening, the log is
// inspected for corruption at that offset, as it is after a follower's report.
func (r *Repairer) RecordServed(p *local.Partition, offset record.Offset, now clock.Instant, out *local.Output) {
	id := p.LogID()
	slot := &r.refetches[(int(id.Topic[0])+int(id.Partition))%len(r.refetches)]
	sameOffset := slot.log == id && slot.offset == offset
	age := now.Sub(slot.since)
	if sameOffset {
		slot.count++
	}
	suspected := sameOffset && slot.count >= minRefetches && age >= refetchAge
	// Start counting afresh after a suspicion. Another offset takes over the slot only once the present one
	// has had enough time to become suspect.
	if suspected || (!sameOffset && age >= 2*refetchAge) {
		slot.log, slot.offset = id, offset
		slot.since, slot.count = now, 0
	}
	if suspected && r.canCopyRanges(p) {
		assert.Reached("partition: consumer fetches an offset again and again")
		r.source.handle(&wire.Repair{Kind: wire.RepairReport, Log: id, From: offset}, local.EventTime{Now: now}, out)
	}
}
