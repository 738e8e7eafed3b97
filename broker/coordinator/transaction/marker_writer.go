package transaction

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// coordinatorMarkerTimeout is short because a response that waits for one slow
	// partition withholds the results of the others. The coordinator retries.
	coordinatorMarkerTimeout = time.Second
	adminMarkerTimeout       = 30 * time.Second
)

// MarkerWriter serves WriteTxnMarkers on a partition leader.
type MarkerWriter struct {
	timeouts // of the requests in progress; provides startTimeout, NextWake and Wake
	// Append appends a marker and calls done once, when it has committed or failed.
	Append func(p Partition, marker record.Batch, done func(error))
}

// Write appends the request's markers and calls reply once: when every append has a result, or at a
// timeout. fromClient is false for a request from a coordinator. Clients may only abort, which is how
// administrators end a hanging transaction (KIP-664).
func (w *MarkerWriter) Write(req *kmsg.WriteTxnMarkersRequest, fromClient bool, image metadata.Image, at coordination.EventTime, reply func(kmsg.Response)) {
	limit := coordinatorMarkerTimeout
	if fromClient {
		limit = adminMarkerTimeout
	}
	// Every partition starts with REQUEST_TIMED_OUT, which the result of its append overwrites.
	resp := wire.ErrorResponse(req, wire.ErrTimedOut).(*kmsg.WriteTxnMarkersResponse)
	outstanding := 1 // the appends without a result, plus one until all have been started
	timedOut := false
	cancelTimeout := w.startTimeout(at.Now.Add(limit), func() {
		timedOut = true
		reply(resp)
	})
	countDown := func() {
		outstanding--
		if outstanding > 0 {
			return
		}
		if inTime := cancelTimeout(); inTime {
			reply(resp)
		}
	}

	for i, m := range req.Markers {
		marker, markerErr := decodeMarker(&m, fromClient, image)
		for j, t := range m.Topics {
			for k, index := range t.Partitions {
				outstanding++
				done := func(err error) {
					if !timedOut { // after a timeout resp has been sent, and must not change
						resp.Markers[i].Topics[j].Partitions[k].ErrorCode = wire.Code(err)
						countDown()
					}
				}
				p := Partition{t.Topic, index}
				if markerErr != nil || fromClient && metadata.IsTrashName(p.Topic) || !partitionExists(image, p, &t.UnknownTags) {
					done(cmp.Or(markerErr, metadata.ErrUnknownTopic))
					continue
				}
				batch := record.NewMarker(record.ProducerID(m.ProducerID), record.ProducerEpoch(m.ProducerEpoch), marker, at.Time())
				w.Append(p, batch, done)
			}
		}
	}
	countDown()
}

// decodeMarker returns the marker to append, or the error for all of its partitions.
func decodeMarker(m *kmsg.WriteTxnMarkersRequestMarker, fromClient bool, image metadata.Image) (record.Marker, error) {
	marker := record.Marker{Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
	switch {
	case fromClient && m.Committed:
		return marker, wire.ErrClusterAuthorization
	case m.ProducerID < 0 || m.ProducerEpoch < 0:
		return marker, metadata.ErrInvalidRequest
	case !fromClient:
		// A coordinator identifies its decision to commit or abort by the offset after the Prepare record in
		// __transaction_state. The partition uses that offset to recognize a delayed duplicate of a marker.
		decision, _ := wire.GetTag(&m.UnknownTags, tagDecision)
		marker.Decision = record.Offset(decision)
	}
	return marker, nil
}
