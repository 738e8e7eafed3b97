package grouplag

import (
	"reflect"
	"testing"
)

func TestFetchOffsets(t *testing.T) {
	f := NewFetches[int]()
	app, other := ConsumerOf("app", "10.0.0.1"), ConsumerOf("other", "10.0.0.1")
	want := func(subject string, c Consumer, partition int, offset int64) {
		t.Helper()
		if got := f.Offset(c, partition); got != offset {
			t.Errorf("%s: the offset is %d, want %d", subject, got, offset)
		}
	}
	f.Begin(1, app)
	f.Begin(2, app)
	f.Record(1, 0, 70)
	f.Record(2, 0, 30)
	want("the furthest of two connections", ConsumerOf("app", "/10.0.0.1"), 0, 70)
	f.Record(1, 0, 70+maxSpread)
	want("connections that disagree", app, 0, Unknown)
	f.ConnClosed(1)
	f.Record(1, 0, 90)
	f.Record(2, 0, 10)
	want("after a seek backwards", app, 0, 10)
	want("another partition", app, 1, 0)
	want("another client", other, 0, 0)
	want("another address", ConsumerOf("app", "10.0.0.2"), 0, Unknown)
	want("no member", 0, 0, Unknown)
	f.Record(2, 0, Unknown)
	want("redirected", app, 0, Unknown)
	f.Begin(2, other)
	want("a shared connection", other, 0, Unknown)
	f.ConnClosed(2)

	f.Begin(3, app)
	for partition := range maxOffsets + 1 {
		f.Record(3, partition, 5)
	}
	want("within the limit", app, maxOffsets-1, 5)
	want("beyond the limit", app, maxOffsets, Unknown)
	f.ConnClosed(3)
	if !reflect.DeepEqual(f, NewFetches[int]()) {
		t.Errorf("state outlives the connections: %+v", f)
	}
}

func TestConsumerHashIsFixed(t *testing.T) {
	if got := ConsumerOf("a", ""); got != 0xe40c292c_811c9dc5 {
		t.Errorf("got %x, which other releases would not recognize", got)
	}
}

func TestRemovedPartitionsLeaveNoOffsets(t *testing.T) {
	f := NewFetches[int]()
	for partition := range 10 {
		f.Begin(1, ConsumerOf("client", "host"))
		f.Record(1, partition, 5)
		f.Remove(partition)
	}
	if f.offsets != 0 {
		t.Errorf("%d offsets remain", f.offsets)
	}
}
