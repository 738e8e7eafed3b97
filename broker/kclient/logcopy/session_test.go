package logcopy

import (
	"fmt"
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

const modelPartitions, modelMaxBytes, modelLogStart = 5, 2, 1

// fault is what happens to one fetch.
type fault string

const (
	noFault      fault = "none"
	lostRequest  fault = "lost request"
	lostResponse fault = "lost response"
	throttled    fault = "throttled"
	rejected     fault = "rejected" // the response has an error and the session's id
)

var faults = []fault{noFault, lostRequest, lostResponse, throttled, rejected}

// modelLeader leads the topic "t", in which each offset is a byte. It keeps one session, and is its client's clock.
type modelLeader struct {
	kclient.Immediate
	now     clock.Instant
	ends    [modelPartitions]int64
	failing [modelPartitions]bool
	fault   fault
	// ignoresSessions makes every fetch a full one, as before version 7.
	ignoresSessions bool

	id, epoch int32
	offsets   map[int32]int64 // the session's partitions
	sentEnds  map[int32]int64
	named     int // partitions in the last request and its response
}

func (l *modelLeader) Now() clock.Instant { return l.now }

func (l *modelLeader) Request(_ int32, r kmsg.Request) (kmsg.Response, error) {
	req := r.(*kmsg.FetchRequest)
	if l.fault == lostRequest {
		return nil, io.EOF
	}
	isFull := req.SessionEpoch == 0 || l.ignoresSessions
	if isFull {
		l.id, l.epoch, l.offsets, l.sentEnds = l.id+1, 0, map[int32]int64{}, map[int32]int64{}
	} else if req.SessionID != l.id || req.SessionEpoch != l.epoch {
		return &kmsg.FetchResponse{ErrorCode: kerr.FetchSessionIDNotFound.Code}, nil
	}
	l.epoch++
	if l.fault == rejected {
		return &kmsg.FetchResponse{SessionID: l.id, ErrorCode: kerr.UnknownServerError.Code}, nil
	}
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
	if l.ignoresSessions {
		resp.SessionID = 0
	}
	if l.fault == throttled {
		resp.ThrottleMillis = 1
	} else {
		resp.Topics[0].Partitions = l.collect(isFull)
	}
	l.named = len(req.Topics[0].Partitions) + len(resp.Topics[0].Partitions)
	if l.fault == lostResponse {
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
			partitions = append(partitions, Fetched{
				Partition: index, LogStartOffset: min(modelLogStart, l.ends[index]), HighWatermark: l.ends[index], RecordBatches: make([]byte, size),
			})
			l.sentEnds[index], room = l.ends[index], room-size
		}
	}
	return partitions
}

type sessionUser struct {
	modelLeader
	session Session
	topicID [16]byte
	copied  [modelPartitions]int64
}

func (u *sessionUser) fetch(indexes ...int32) ([]*Fetched, error) {
	var positions []Position
	for _, i := range indexes {
		route := kclient.Route{TopicPartition: kclient.TopicPartition{Topic: "t", Partition: i}, TopicID: u.topicID}
		positions = append(positions, Position{Route: route, Offset: record.Offset(u.copied[i])})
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

// checkFetch fetches under a fault, and compares the results with the leader's logs.
func (u *sessionUser) checkFetch(t rapid.TB, f fault, indexes ...int32) {
	t.Helper()
	u.fault = f
	fetched, err := u.fetch(indexes...)
	if succeeds := f == noFault || f == throttled; (err == nil) != succeeds {
		t.Fatalf("the error is %v", err)
	}
	if got := slices.Sorted(maps.Keys(u.offsets)); err == nil && !slices.Equal(got, slices.Sorted(slices.Values(indexes))) {
		t.Fatalf("the leader's session has %v", got)
	}
	for i, p := range fetched {
		index := indexes[i]
		switch {
		case p == nil && f == noFault && recordBytes(fetched) < modelMaxBytes:
			t.Fatalf("partition %d has no result", index)
		case p == nil:
		case p.Partition != index:
			t.Fatalf("partition %d has the result of %d", index, p.Partition)
		case (p.ErrorCode != 0) != u.failing[index]:
			t.Fatalf("partition %d has the error %d", index, p.ErrorCode)
		case p.ErrorCode == 0 && p.HighWatermark != u.ends[index]:
			t.Fatalf("partition %d ends at %d, want %d", index, p.HighWatermark, u.ends[index])
		case p.ErrorCode == 0 && p.LogStartOffset != min(modelLogStart, u.ends[index]):
			t.Fatalf("partition %d starts at %d", index, p.LogStartOffset)
		case u.copied[index] > u.ends[index]:
			t.Fatalf("partition %d has returned records twice", index)
		}
	}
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
				u.checkFetch(t, rapid.OneOf(rapid.Just(noFault), rapid.SampledFrom(faults)).Draw(t, "fault"), indexes...)
			},
		})
	})
}

func TestSessionContinuesAfterEachFault(t *testing.T) {
	for _, f := range faults {
		for _, ignoresSessions := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, ignoresSessions=%t", f, ignoresSessions), func(t *testing.T) {
				u := &sessionUser{modelLeader: modelLeader{ignoresSessions: ignoresSessions}}
				u.ends[1] = 1
				u.checkFetch(t, noFault, 0, 1)
				u.ends[1] = 2
				u.checkFetch(t, f, 0, 1)
				for range 3 { // the last finds the partition idle
					u.checkFetch(t, noFault, 0, 1)
				}
			})
		}
	}
}

func TestSessionEndsWithItsTopic(t *testing.T) {
	u := &sessionUser{}
	u.ends[1] = 1
	u.checkFetch(t, noFault, 0, 1)
	u.checkFetch(t, noFault, 0, 1)
	u.topicID, u.copied[1] = [16]byte{1}, 0
	u.checkFetch(t, noFault, 0, 1)
	if u.copied[1] != 1 {
		t.Error("the first record of the new topic is skipped")
	}
}

func TestLoadingLeaderIsNoError(t *testing.T) {
	loading := Fetched{ErrorCode: kerr.NotLeaderForPartition.Code, HighWatermark: 5}
	resp := &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []Fetched{loading}}}}
	if fetched, _, _ := results(resp, make([]Position, 1)); fetched[0].ErrorCode != 0 {
		t.Errorf("got %+v", fetched[0])
	}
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
