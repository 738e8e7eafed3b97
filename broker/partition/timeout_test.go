package partition

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
)

// slowDisk lets time pass before the jobs of a request complete, and returns the replies.
func slowDisk(t *testing.T, s *story, request Output, delay time.Duration) *Output {
	out := &Output{Replies: request.Replies}
	end := s.at.Now.Add(delay)
	for next := s.table.NextWake(); next <= end; next = s.table.NextWake() {
		s.at.Now = max(s.at.Now, next)
		if s.table.Wake(s.at, out); s.table.NextWake() <= s.at.Now {
			t.Fatal("the table wakes without a pause")
		}
	}
	s.at.Now = end
	for _, res := range job.Run(s.jobs, request.Jobs) {
		s.table.Done(res, s.at, out)
	}
	return out
}

func TestDeleteRecordsTimeoutExcludesTheLeadersWrite(t *testing.T) {
	for _, timeout := range []int32{0, -1, math.MinInt32, 1, math.MaxInt32} {
		for delay, want := range map[time.Duration]string{5 * time.Second: "t:0/1 ", maxDeletionWait + deletionCheckInterval: "t:7/-1 "} {
			s := newStory(t)
			s.open("t", nil, nil)
			s.produce("t", 1, by(7, 0, 0))
			s.run(1)
			req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: timeout, Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}},
			}}
			var out Output
			s.table.DeleteRecords(s.caller(), &wire.Request{Body: req, Peer: wire.NoPeer}, s.at, &out)
			if got := deleted(t, slowDisk(t, s, out, delay)); got != want {
				t.Errorf("timeout %d, write of %v: got %s, want %s", timeout, delay, got, want)
			}
		}
	}
}

func TestProduceWithoutTimeoutWaitsForTheLeadersWrite(t *testing.T) {
	for _, timeout := range []int32{0, -1, math.MinInt32, 1} {
		for _, acks := range []int16{1, -1} {
			for delay, want := range map[time.Duration]error{900 * time.Millisecond: nil, 1200 * time.Millisecond: wire.ErrTimedOut} {
				s, batch := newStory(t), by(7, 0, 0)
				s.open("t", nil, nil)
				req := &kmsg.ProduceRequest{Version: 9, Acks: acks, TimeoutMillis: timeout, Topics: []kmsg.ProduceRequestTopic{
					{Topic: "t", Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)},
				}}
				facts, sizes, err := codec.Validate(batch, 1<<20)
				var out Output
				s.table.Produce(s.caller(), &wire.Request{Body: req, Produce: []wire.ProduceEntry{{Batch: batch, Facts: facts, Sizes: sizes, Err: err}}}, s.at, &out)
				resp := reply(t, slowDisk(t, s, out, delay), kmsg.NewPtrProduceResponse())
				if got := resp.Topics[0].Partitions[0].ErrorCode; got != wire.Code(want) {
					t.Errorf("timeout %d, acks %d, write of %v: error %d, want %v", timeout, acks, delay, got, want)
				}
			}
		}
	}
}
