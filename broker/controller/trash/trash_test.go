package trash

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/diskspace"
	"github.com/pawlbroker/pawl/storage/record"
)

func apply(t *testing.T, image metadata.Image, records ...metadata.Record) metadata.Image {
	t.Helper()
	image, _, err := metadata.Apply(image, 0, records)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

func idOf(i int) metadata.TopicID { return metadata.TopicID{1, byte(i >> 8), byte(i)} }

// imageWith has a topic for each entry. Only the last may be outside the trash.
func imageWith(t *testing.T, entries ...metadata.Trash) metadata.Image {
	var records []metadata.Record
	for i, trash := range entries {
		records = append(records, &metadata.AddTopic{ID: idOf(i), Name: "t"}, &metadata.SetTrash{Topic: idOf(i), Name: "t", Trash: trash})
	}
	return apply(t, metadata.Image{}, records...)
}

func TestExpiryIgnoresClockJumps(t *testing.T) {
	image := imageWith(t, metadata.Trash{Deletion: 1, KeepMillis: 3000})
	var s Sweeper
	// The time is unknown at first, and later jumps ahead and back.
	for second, wall := range []record.Timestamp{0, 1e6, 1e12, 1e12, 1} {
		image = apply(t, image, s.Sweep(image, clock.Instant(time.Duration(second)*time.Second), wall).Records...)
		if got := image.Deleted(idOf(0)); got != (second == 4) {
			t.Fatalf("purged after %d s: %v", second, got)
		}
	}
}

func TestOldestTopicLeavesAFullTrash(t *testing.T) {
	entries := make([]metadata.Trash, maxTopics+1)
	for i := range entries {
		entries[i] = metadata.Trash{Deletion: 1, Since: record.Timestamp(1e6 - i), KeepMillis: 1e9}
	}
	image := imageWith(t, entries...)
	if records := new(Sweeper).Sweep(image, 0, 1e6).Records; len(records) != 1 || !apply(t, image, records...).Deleted(idOf(maxTopics)) {
		t.Errorf("got %v", records)
	}
}

func TestEvictionTakesNoMoreThanItNeeds(t *testing.T) {
	image := imageWith(t, metadata.Trash{Deletion: 1, Since: 3}, metadata.Trash{Deletion: 1, Since: 2},
		metadata.Trash{Held: metadata.Retention{Millis: -1}, Since: 1})
	size := func(metadata.TopicID) int64 { return 100 }
	for free, want := range map[int64]int{500: 0, 450: 1, 350: 2, 200: 2, 150: 3} {
		var space diskspace.Monitor
		space.Configure(100, 0)
		space.EndMeasurement(10_000, free)
		var e Evictor
		e.Update(image, &space, size, 0)
		records := Evict(image, 1, append(e.Request, e.Request...)).Records
		after := apply(t, image, records...)
		if len(records) != want || after.Deleted(idOf(1)) != (want > 0) || after.Deleted(idOf(2)) {
			t.Errorf("%d bytes free: got %v, want %d records", free, records, want)
		}
		if e.Update(after, &space, size, 0); e.Request != nil {
			t.Errorf("%d bytes free: evicts more before the space is freed", free)
		}
	}
}
