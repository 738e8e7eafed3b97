package partition

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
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

func TestLargeChecksLeaveRoomForSmallOnes(t *testing.T) {
	q := batchJobs{running: map[job.Ticket]batchJob{}}
	var out Output
	const huge, large, small = minHugeBatchBytes, maxSmallBatchBytes + 1, maxSmallBatchBytes
	for i, size := range []int{huge, huge, large, large, large, small, small} {
		ticket := job.Ticket(i)
		q.add(batchJob{job: job.CheckSchemas{Ticket: ticket}, payloadBytes: size, done: func(job.Result, EventTime, *Output) {}}, &out)
	}
	for _, ticket := range []job.Ticket{5, 2, 0, 6, 3} {
		q.jobDone(job.Result{Job: job.CheckSchemas{Ticket: ticket}}, EventTime{}, &out)
	}
	var started []job.Ticket
	for _, j := range out.Jobs {
		started = append(started, j.(job.CheckSchemas).Ticket)
	}
	if want := []job.Ticket{0, 2, 5, 6, 3, 1, 4}; !slices.Equal(started, want) {
		t.Errorf("started %v, want %v", started, want)
	}
}

func TestManualHasTheMemoryOfBatchJobs(t *testing.T) {
	const decompressionLimit = 100 << 20
	const total = decompressionLimit + (maxBatchJobs-1)*minHugeBatchBytes + maxBatchJobs*formats.MaxParsedBytes + maxBatchJobBytes
	page, err := os.ReadFile("../../docs/operations/sizing.md")
	if row := fmt.Sprintf("| converting and validating batches | %d |", total>>20); !strings.Contains(string(page), row) {
		t.Errorf("docs/operations/sizing.md lacks %q: %v", row, err)
	}
}
