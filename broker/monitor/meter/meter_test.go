package meter

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const ms = clock.Instant(time.Millisecond)

func wantHistogram(t *testing.T, name string, h telemetry.Histogram, count, sumMillis int64) {
	t.Helper()
	if h.Count != count || h.SumMicros != 1000*sumMillis {
		t.Errorf("%s: %d observations of %d µs, want %d of %d ms", name, h.Count, h.SumMicros, count, sumMillis)
	}
}

func TestRequestsCompleteOutOfOrder(t *testing.T) {
	var m Requests
	m.Received(wire.Caller{Conn: 1}, &wire.Request{Body: &kmsg.OffsetCommitRequest{}, Peer: wire.NoPeer}, 0)
	m.Received(wire.Caller{Conn: 1, Seq: 1}, &wire.Request{Body: &kmsg.ProduceRequest{}, Peer: wire.NoPeer}, ms)
	m.Received(wire.Caller{Conn: 1, Seq: 2}, &wire.Request{Body: &kmsg.ProduceRequest{}, Peer: wire.NoPeer}, ms)
	m.Received(wire.Caller{Conn: 2}, &wire.Request{Body: &wire.QuorumMessages{}, Peer: 2}, ms)
	m.Replied(wire.Caller{Conn: 1, Seq: 1}, nil, 3*ms)
	m.Replied(wire.Caller{Conn: 1}, &kmsg.OffsetCommitResponse{Topics: []kmsg.OffsetCommitResponseTopic{
		{Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: 16}, {}, {ErrorCode: 3}, {ErrorCode: 16}}},
	}}, 7*ms)
	m.ConnectionClosed(1)
	m.Replied(wire.Caller{Conn: 1, Seq: 2}, nil, 9*ms)

	var s telemetry.Sample
	m.Sample(&s)
	wantHistogram(t, "Produce", s.Requests[0].Latency, 1, 2)
	wantHistogram(t, "OffsetCommit", s.Requests[1].Latency, 1, 7)
	if got := s.Requests[1].Errors; !slices.Equal(got, []telemetry.ErrorCount{{Code: 3, Count: 1}, {Code: 16, Count: 2}}) {
		t.Errorf("errors are %v", got)
	}
	if len(m.conns) > 0 {
		t.Errorf("closed or one-way requests are retained: %v", m.conns)
	}
}

func TestCommitGroupsExcludeQueueing(t *testing.T) {
	var m Disk
	j := job.Append{Write: storage.Write{Batches: []record.Batch{make([]byte, 100)}}}
	for _, at := range []clock.Instant{10, 11, 12} {
		m.JobSubmitted(j, at*ms)
	}
	m.JobDone(&job.Result{Job: j, Unsynced: true}, 13*ms)
	for _, at := range []clock.Instant{15, 20, 20} {
		m.JobDone(&job.Result{Job: j}, at*ms)
	}
	wantHistogram(t, "appends", m.counters.Appends, 3, 5+9+8)
	wantHistogram(t, "commits", m.counters.Commits, 2, 5+5)

	for _, err := range []error{syscall.EIO, storage.ErrNoSpace, &storage.CorruptionError{}, storage.ErrGone} {
		m.JobDone(&job.Result{Job: job.Read{}, Err: fmt.Errorf("read: %w", err)}, 30*ms)
	}
	if c := m.counters; c.AppendBytes != 300 || c.IOErrors != 1 || c.NoSpaceErrors != 1 || c.CorruptionErrors != 1 {
		t.Errorf("counters are %+v", c)
	}
}

func TestCommitsAreCountedPerDirectory(t *testing.T) {
	var m Disk
	j := job.Append{Write: storage.Write{Batches: []record.Batch{make([]byte, 100)}}}
	m.JobSubmitted(j, 10*ms)
	m.JobSubmitted(job.In(1, j), 10*ms)
	m.JobDone(&job.Result{Job: j, Dir: 1}, 12*ms)
	m.JobDone(&job.Result{Job: j}, 19*ms)
	dirs := make([]telemetry.Dir, 3)
	m.SampleDirs(dirs)
	wantHistogram(t, "first directory", dirs[0].Commits, 1, 9)
	wantHistogram(t, "second directory", dirs[1].Commits, 1, 2)
	if dirs[1].AppendBytes != 100 || dirs[2].AppendBytes != 0 {
		t.Errorf("directories are %+v", dirs)
	}
}

func TestRoundTripsExcludeLongPollsAndBackoff(t *testing.T) {
	var m Peers
	fetch := &wire.Request{Body: &kmsg.FetchRequest{SessionEpoch: 1}, Peer: 2}
	m.Received(wire.Caller{Seq: 0}, fetch, 0)
	m.Replied(wire.Caller{Seq: 0}, &wire.FetchResponse{}, 500*ms)
	m.Received(wire.Caller{Seq: 1}, fetch, 503*ms)
	m.Replied(wire.Caller{Seq: 1}, &wire.FetchResponse{ErrorCode: 6}, 504*ms)
	m.Received(wire.Caller{Seq: 2}, fetch, 900*ms)
	wantHistogram(t, "round trips", m.peer(2).RoundTrips, 1, 3)
}

func TestRoundTripsOfStreamsExcludeLargeResponses(t *testing.T) {
	var m Peers
	fetch := new(kmsg.FetchRequest)
	wire.StreamGrant{LimitBytes: 1}.Attach(fetch)
	m.CallSent(2, 1, fetch, 0)
	m.CallSent(2, 2, fetch, 500*ms)
	m.CallDone(2, 1, nil, 503*ms)
	m.CallSent(2, 3, fetch, 1000*ms)
	m.Fetched(2, &wire.Fetched{Size: 1 << 20})
	m.CallDone(2, 2, nil, 1100*ms)
	wantHistogram(t, "round trips", m.peer(2).RoundTrips, 1, 3)
}

func TestLeaseExpirations(t *testing.T) {
	var m Lease
	for _, step := range []struct {
		now, until clock.Instant // until is -1 for no change
		want       int64
	}{{1, -1, 0}, {2, 10, 0}, {5, 15, 0}, {15, -1, 1}, {20, 18, 1}, {21, 30, 1}, {22, 0, 2}, {40, clock.Never, 2}} {
		if step.until >= 0 {
			m.Set(step.until, step.now)
		}
		if got := m.Expirations(step.now); got != step.want {
			t.Errorf("%+v: got %d", step, got)
		}
	}
}

// BenchmarkProduce is the metering of one produce request and its append.
func BenchmarkProduce(b *testing.B) {
	var (
		requests Requests
		peers    Peers
		disk     Disk
	)
	req := &wire.Request{Body: &kmsg.ProduceRequest{}, Peer: wire.NoPeer}
	resp := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}}
	result := &job.Result{Job: job.Append{Write: storage.Write{Batches: make([]record.Batch, 1)}}}
	b.ReportAllocs()
	for i := uint64(0); b.Loop(); i++ {
		caller, now := wire.Caller{Conn: i % 100, Seq: i}, clock.Instant(i)*ms
		requests.Received(caller, req, now)
		peers.Received(caller, req, now)
		disk.JobSubmitted(result.Job, now)
		disk.JobDone(result, now+ms)
		requests.Replied(caller, resp, now+ms)
		peers.Replied(caller, resp, now+ms)
	}
}
