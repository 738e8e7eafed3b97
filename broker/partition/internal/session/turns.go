package session

// The partitions of a stream take turns in the order of the ready queue. Like a sparse flow in FQ-CoDel, a
// quiet partition goes to the front when it changes, so its delay does not grow with the number of busy ones.

const (
	// quietTurnBytes is the largest turn after which a partition is quiet.
	quietTurnBytes = 16 << 10
	// maxPromotedBytes suspends promotions until the other partitions have sent as much, so that they do not starve.
	maxPromotedBytes = 256 << 10
)

// CountTurn records that a stream has sent so many bytes of the partition's records.
func (e *Entry) CountTurn(bytes int64) {
	if s := e.session; e.promoted {
		s.promotedBytes += bytes
	} else {
		s.promotedBytes = max(s.promotedBytes-bytes, 0)
	}
	e.busy, e.promoted = bytes > quietTurnBytes, false
}

// promoteIfQuiet moves e, which must be in the ready queue, to its front if the partition is quiet.
func (s *Session) promoteIfQuiet(e *Entry) {
	if s.StreamedBytes > 0 && !e.busy && s.promotedBytes < maxPromotedBytes {
		e.promoted = true
		s.ready.MoveToFront(&e.queueLink)
	}
}
