package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Tiny requests can become large batches. While the disk is stalled, they must wait.
func TestRecompressedBatchesAreBounded(t *testing.T) {
	s := newStory(t)
	s.open("t", []metadata.Config{{Name: "compression.type", Value: "uncompressed"}}, nil)
	const batches, valueBytes = 40, 1_000_000
	small, _ := record.NewBuilder().Append(s.at.Wall, nil, make([]byte, valueBytes)).Compressed(record.Options{}, codec.LZ4, codec.Compress)
	for range batches {
		s.produce("t", -1, small)
	}
	var appends []job.Job
	for len(s.queue) > 0 {
		if j, ok := s.queue[0].(job.Append); ok {
			appends, s.queue = append(appends, j), s.queue[1:]
		} else {
			s.run(1)
		}
	}
	if want := maxBatchJobBytes / valueBytes; len(appends) != want {
		t.Fatalf("%d batches wait for the disk, want %d", len(appends), want)
	}
	for s.queue = appends; len(s.queue) > 0; {
		s.run(1)
	}
	if got, held := s.table.Stats.BatchesIn, s.table.batchJobs.reservedBytes; got != batches || held != 0 || len(s.table.recompressor.queues) > 0 {
		t.Errorf("%d batches are stored, and %d bytes are still reserved", got, held)
	}
}
