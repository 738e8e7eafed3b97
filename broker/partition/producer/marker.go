package producer

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/storage/record"
)

// ErrCoordinatorFenced means that a newer transaction coordinator has written a marker.
var ErrCoordinatorFenced = errors.New("transaction coordinator fenced")

// marker is a transaction marker in the log.
type marker struct {
	offset record.Offset
	// decision is the offset after the transaction's prepare record in __transaction_state. It orders the markers that
	// a coordinator sends for one producer within its epoch, so that a delayed duplicate can be told from a new marker.
	// It is 0 in an administrator's abort.
	decision         record.Offset
	coordinatorEpoch int32
	epoch            record.ProducerEpoch
}

// lastMarker returns the producer's last marker. If it has none or e is nil, the offset and epochs are -1.
func (e *producerEntry) lastMarker() marker {
	if e == nil || len(e.markers) == 0 {
		return marker{offset: -1, coordinatorEpoch: -1, epoch: -1}
	}
	return e.markers[len(e.markers)-1]
}

// Status is the transactional state of a producer in one partition. Epochs and
// offsets that are unknown are -1.
type Status struct {
	Epoch record.ProducerEpoch
	// Open says that a transaction has batches and no marker. It begins at First.
	Open  bool
	First record.Offset
	// LastMarker is the offset of the last marker. CoordinatorEpoch and Decision belong to that marker.
	LastMarker       record.Offset
	CoordinatorEpoch int32
	Decision         record.Offset // orders a coordinator's markers; see marker.decision
}

// Status describes a producer.
func (s *State) Status(id record.ProducerID) Status {
	e := s.producers.get(id)
	m := e.lastMarker()
	status := Status{Epoch: e.epoch(), First: -1, LastMarker: m.offset, CoordinatorEpoch: m.coordinatorEpoch, Decision: m.decision}
	if t := s.openTransaction(id); t != nil {
		status.Open = true
		status.First = t.firstOffset
	}
	return status
}

// CheckMarker returns an error if a marker must not be written, and reports whether
// it was written before. Writing it again could end the producer's next transaction.
func (s *State) CheckMarker(b Batch) (duplicate bool, err error) {
	status, m := s.Status(b.ID), b.Marker
	switch {
	case m.CoordinatorEpoch < status.CoordinatorEpoch:
		return false, fmt.Errorf("%w: producer %d has coordinator epoch %d, marker has %d",
			ErrCoordinatorFenced, b.ID, status.CoordinatorEpoch, m.CoordinatorEpoch)
	// The same coordinator has already written this marker or a later one. An administrator's abort, with
	// decision 0, is never a duplicate.
	case m.CoordinatorEpoch == status.CoordinatorEpoch && m.Decision > 0 && m.Decision <= status.Decision:
		return true, nil
	case b.Epoch < status.Epoch:
		return false, fmt.Errorf("%w: producer %d has epoch %d, marker has %d", ErrFenced, b.ID, status.Epoch, b.Epoch)
	}
	return false, nil
}
