package transaction

import (
	"errors"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestVerifier(t *testing.T) {
	h, got := newHarness(t), map[string][]string{}
	h.request(initRequest("x", noProducer, 5, 1000), func(kmsg.Response) {})
	var v Verifier
	for i, id := range []string{"x", "x", "unknown", "", "slow"} {
		v.Add(Verification{TxnRef{id, Producer{ID: 1}, true}, Partition{"t", int32(i % 2)}, func(err error) {
			got[id] = append(got[id], codeName(wire.Code(err)))
		}})
	}
	calls := v.Flush(h.image, 0)
	if len(calls) != 3 {
		t.Fatalf("%d calls, want one for each valid id", len(calls))
	}
	batcher := calls[0].Batcher
	h.request(batcher.Combine([]kmsg.Request{calls[0].Request, calls[1].Request}), func(resp kmsg.Response) {
		for i, part := range batcher.Separate(resp) {
			calls[i].Done(part, nil, h.at, nil)
		}
	})
	h.settle()
	v.Wake(v.NextWake())
	calls[2].Done(nil, wire.ErrPeerGone, h.at, nil) // too late
	want := map[string][]string{"x": {"ok", "ok"}, "unknown": {"INVALID_PRODUCER_ID_MAPPING"}, "": {"INVALID_REQUEST"}, "slow": {"REQUEST_TIMED_OUT"}}
	if !reflect.DeepEqual(got, want) || v.NextWake() != clock.Never {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestVerificationEndsWhenItsCoordinatorMoves(t *testing.T) {
	h := newHarness(t)
	var v Verifier
	var got []string
	v.Add(Verification{TxnRef{"x", Producer{ID: 1}, true}, Partition{"t", 0}, func(err error) { got = append(got, codeName(wire.Code(err))) }})
	call := v.Flush(h.image, 0)[0]
	if v.SetImage(h.image); len(got) > 0 {
		t.Fatalf("got %v before the move", got)
	}
	topic, _ := h.image.Topic(metadata.TransactionState)
	moved, _, err := metadata.Apply(h.image, h.image.Offset()+1, []metadata.Record{h.leader(topic.ID, 0, call.To+1)})
	if err != nil {
		t.Fatal(err)
	}
	v.SetImage(moved)
	call.Done(nil, wire.ErrPeerGone, h.at, nil) // too late
	if !reflect.DeepEqual(got, []string{"COORDINATOR_NOT_AVAILABLE"}) || v.NextWake() != clock.Never || len(v.inFlight) > 0 {
		t.Errorf("got %v, with %d calls in flight", got, len(v.inFlight))
	}
}

func TestMarkerWriterReportsSlowPartitionsSeparately(t *testing.T) {
	h := newHarness(t)
	h.commitOne("x")
	var appends []func(error)
	var responses []kmsg.Response
	w := MarkerWriter{Append: func(_ Partition, b record.Batch, done func(error)) {
		if m, _ := b.Marker(); m != (record.Marker{Commit: true, Decision: 3}) {
			t.Errorf("marker %+v", m)
		}
		appends = append(appends, done)
	}}
	w.Write(h.calls[0].Request.(*kmsg.WriteTxnMarkersRequest), false, h.image, h.at, func(r kmsg.Response) { responses = append(responses, r) })
	appends[0](nil)
	w.Wake(w.NextWake())
	appends[1](nil)
	if r := markerResults(responses[0], nil); len(responses) != 1 || r.errorFor(Partition{"t", 0}) != nil || !errors.Is(r.errorFor(Partition{"t", 1}), wire.ErrTimedOut) {
		t.Errorf("%d responses, the first with %v", len(responses), r)
	}
}

func TestMarkerBackoffEndsWithAChangeOfItsPartition(t *testing.T) {
	h := newHarness(t)
	h.commitOne("x")
	for range 10 {
		h.respond(0, wire.ErrPeerGone)
		h.advance(maxMarkerBackoff)
	}
	h.respond(0, wire.ErrPeerGone)
	h.apply(h.leader(dataTopic, 0, 3), h.leader(dataTopic, 1, 3))
	h.respond(0, metadata.ErrUnknownTopic) // the new leader's metadata lags
	if h.advance(minMarkerBackoff); len(h.calls) != 1 {
		t.Errorf("%d calls after the shortest backoff, want 1", len(h.calls))
	}
}

func TestBrokersMustAgreeOnTheTopicID(t *testing.T) {
	h := newHarness(t)
	h.commitOne("x")
	marker, add := h.calls[0].Request, h.addRequest(TxnRef{"x", Producer{1, 1}, true}, 5, 0)
	recreated := metadata.TopicID{9}
	h.apply(&metadata.RemoveTopic{ID: dataTopic}, &metadata.AddTopic{ID: recreated, Name: "t"}, h.leader(recreated, 0, 2))
	var got [2]partitionResults
	h.request(add, func(r kmsg.Response) { got[0] = verifyResults(r, nil) })
	for h.commit() { // the deletion has completed the transaction
	}
	new(MarkerWriter).Write(marker.(*kmsg.WriteTxnMarkersRequest), false, h.image, h.at, func(r kmsg.Response) { got[1] = markerResults(r, nil) })
	for _, r := range got {
		if err := r.errorFor(Partition{"t", 0}); !errors.Is(err, metadata.ErrUnknownTopic) {
			t.Errorf("got %v, want an unknown topic", err)
		}
	}
}
