package logcopy

import (
	"io"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

const modelPartitions, modelMaxBytes = 5, 2

// modelLeader leads the topic "t", in which each offset is a byte. It keeps one session, and is its client's clock.
type modelLeader struct {
	kclient.Immediate
	now       clock.Instant
	ends      [modelPartitions]int64
	failing   [modelPartitions]bool
	throttles bool
	loses     bool // the response

	id, epoch int32
	offsets   map[int32]int64 // the session's partitions
	sentEnds  map[int32]int64
	named     int // partitions in the last request and its response
}

func (l *modelLeader) Now() clock.Instant { return l.now }

func (l *modelLeader) Request(_ int32, r kmsg.Request) (kmsg.Response, error) {
	req := r.(*kmsg.FetchRequest)
	if req.SessionEpoch == 0 {
		l.id, l.epoch, l.offsets, l.sentEnds = l.id+1, 0, map[int32]int64{}, map[int32]int64{}
	} else if req.SessionID != l.id || req.SessionEpoch != l.epoch {
		return &kmsg.FetchResponse{ErrorCode: kerr.FetchSessionIDNotFound.Code}, nil
	}
	l.epoch++
	for _, p := range req.Topics[0].Partitions {
		l.offsets[p.Partition] = p.FetchOffset
	}
	for _, t := range req.ForgottenTopics {
		for _, index := range t.Partitions {
			delete(l.offsets, index)
			delete(l.sentEnds, index)
		}
	}
	resp := &kmsg.FetchResponse{SessionID: l.id, Topics: []kmsg.FetchResponseTopic{{Topic: "t"}}}
	if l.throttles {
		resp.ThrottleMillis = 1
	} else {
		resp.Topics[0].Partitions = l.collect(req.SessionEpoch == 0)
	}
	l.named = len(req.Topics[0].Partitions) + len(resp.Topics[0].Partitions)
	if l.loses {
		return nil, io.EOF
	}
	return resp, nil
}

// collect ends an incremental response that has no more room, as pawl does.
func (l *modelLeader) collect(isFull bool) (partitions []Fetched) {
	room := int64(modelMaxBytes)
	for _, index := range slices.Sorted(maps.Keys(l.offsets)) {
		size := min(l.ends[index]-l.offsets[index], room)
		switch sent, ok := l.sentEnds[index]; {
		case room == 0 && !isFull:
		case l.failing[index]:
			partitions = append(partitions, Fetched{Partition: index, ErrorCode: kerr.KafkaStorageError.Code})
			delete(l.sentEnds, index)
		case !ok || sent != l.ends[index] || size > 0:
			partitions = append(partitions, Fetched{Partition: index, HighWatermark: l.ends[index], RecordBatches: make([]byte, size)})
			l.sentEnds[index], room = l.ends[index], room-size
		}
	}
	return partitions
}

type sessionUser struct {
	modelLeader
	session Session
	copied  [modelPartitions]int64
}

func (u *sessionUser) fetch(indexes ...int32) ([]*Fetched, error) {
	var positions []Position
	for _, i := range indexes {
		positions = append(positions, Position{Route: kclient.Route{TopicPartition: kclient.TopicPartition{Topic: "t", Partition: i}}, Offset: record.Offset(u.copied[i])})
	}
	u.now = max(u.now, 1)
	options := FetchOptions{FetchOptions: kclient.FetchOptions{MaxBytes: modelMaxBytes}, Session: &u.session}
	fetched, _, err := Fetch(&kclient.Client{Runtime: &u.modelLeader, Transport: &u.modelLeader}, options, positions...)
	for i, p := range fetched {
		if p != nil {
			u.copied[indexes[i]] += int64(len(p.RecordBatches))
		}
	}
	return fetched, err
}

func TestSessionReportsOnlyThePresent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		u, partition, rarely := &sessionUser{}, rapid.Int32Range(0, modelPartitions-1), rapid.SampledFrom([]bool{false, false, false, true})
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) { u.ends[partition.Draw(t, "partition")]++ },
			"fail":   func(t *rapid.T) { u.failing[partition.Draw(t, "partition")] = rarely.Draw(t, "failing") },
			"evict":  func(*rapid.T) { u.id++ },
			"fetch": func(t *rapid.T) {
				indexes := rapid.SliceOfNDistinct(partition, 1, modelPartitions, rapid.ID).Draw(t, "partitions")
				u.throttles, u.loses = rarely.Draw(t, "throttles"), rarely.Draw(t, "loses")
				fetched, err := u.fetch(indexes...)
				if (err != nil) != u.loses {
					t.Fatalf("the error is %v", err)
				}
				if got := slices.Sorted(maps.Keys(u.offsets)); !slices.Equal(got, slices.Sorted(slices.Values(indexes))) {
					t.Fatalf("the leader's session has %v", got)
				}
				for i, p := range fetched {
					index := indexes[i]
					switch {
					case p == nil && !u.throttles && recordBytes(fetched) < modelMaxBytes:
						t.Fatalf("partition %d has no result", index)
					case p == nil:
					case (p.ErrorCode != 0) != u.failing[index]:
						t.Fatalf("partition %d has the error %d", index, p.ErrorCode)
					case p.ErrorCode == 0 && p.HighWatermark != u.ends[index]:
						t.Fatalf("partition %d ends at %d, want %d", index, p.HighWatermark, u.ends[index])
					case u.copied[index] > u.ends[index]:
						t.Fatalf("partition %d has returned records twice", index)
					}
				}
			},
		})
	})
}

func TestSessionNamesNoIdlePartition(t *testing.T) {
	u := &sessionUser{}
	u.fetch(0, 1, 2, 3, 4)
	if fetched, _ := u.fetch(0, 1, 2, 3, 4); u.named != 1 || slices.Contains(fetched, nil) {
		t.Errorf("an idle fetch names %d partitions, with the results %v", u.named, fetched)
	}
}

func TestBacklogHidesNoIdlePartitionForLong(t *testing.T) {
	u := &sessionUser{}
	u.ends[0] = 100
	u.fetch(0, 1)
	u.ends[1] = 1
	if fetched, _ := u.fetch(0, 1); fetched[1] != nil {
		t.Fatalf("a full response has confirmed the partition that it omits: %+v", fetched[1])
	}
	u.now = u.now.Add(maxUnconfirmed + time.Millisecond)
	if fetched, _ := u.fetch(0, 1); fetched[1] == nil || fetched[1].HighWatermark != 1 {
		t.Errorf("the partition behind a backlog has the result %+v", fetched[1])
	}
}
