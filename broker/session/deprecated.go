package session

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ClosedBy.
func (c *Cache) Ending(req *kmsg.FetchRequest, peer metadata.NodeID) *Session {
	return c.ClosedBy(req, peer)
}

// Deprecated: Use OwnedByOther.
func (c *Cache) Foreign(id int32, p wire.Principal) bool { return c.OwnedByOther(id, p) }

// Deprecated: Use MarkFailed.
func (e *Entry) Fail() { e.MarkFailed() }

// Deprecated: Use OffsetsChanged.
func (e *Entry) News(highWatermark, logStart record.Offset) bool {
	return e.OffsetsChanged(highWatermark, logStart)
}

// Deprecated: Use MarkSent.
func (e *Entry) Tell(highWatermark, logStart record.Offset, hasRecords bool) {
	e.MarkSent(highWatermark, logStart, hasRecords)
}

// Deprecated: Use MaxBytes.
func (s *Session) Room() int64 { return s.MaxBytes() }

// Deprecated: Use MarkIdle.
func (s *Session) Settle(e *Entry) { s.MarkIdle(e) }

// Deprecated: Use SetDelayed.
func (s *Session) Wait(delayed bool) { s.SetDelayed(delayed) }

// Deprecated: Use Notify.
func (w *Watch) News(followersOnly bool, woken []*Entry) []*Entry {
	return w.Notify(followersOnly, woken)
}
