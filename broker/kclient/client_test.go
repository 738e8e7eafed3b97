package kclient

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
)

// fakeCluster has the topic "t". Partition 0 is healthy, 1 has a leader that is down, 2 has none, 3 has moved, and 4 is
// missing from responses. Logs have the offsets [10, 100).
type fakeCluster struct {
	sent []string
	// positions says how far the groups without a commit have read.
	positions FetchOffsets
	// losesMetadata leaves Metadata requests without a response.
	losesMetadata bool
	// respond fills in the responses of other APIs.
	respond func(kmsg.Request, kmsg.Response)
}

const downNode = 2

func (f *fakeCluster) client() *Client { return &Client{Runtime: Immediate{}, Transport: f} }

func (f *fakeCluster) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	f.sent = append(f.sent, fmt.Sprint(kmsg.NameForKey(req.Key()), " ", node))
	if node == downNode || f.losesMetadata && req.Key() == kmsg.Metadata.Int16() {
		return nil, io.EOF
	}
	req.SetVersion(req.MaxVersion())
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.MetadataResponse:
		t := kmsg.MetadataResponseTopic{Topic: new("t"), TopicID: [16]byte{1}}
		for i, leader := range slices.Backward([]int32{0, downNode, NoLeader, 0, 0}) {
			t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: leader})
		}
		resp.Topics = []kmsg.MetadataResponseTopic{t, {Topic: new("denied"), ErrorCode: kerr.TopicAuthorizationFailed.Code}}
	case *kmsg.ListOffsetsResponse:
		t := kmsg.ListOffsetsResponseTopic{Topic: "t"}
		codes := map[int32]int16{0: 0, 3: kerr.NotLeaderForPartition.Code}
		for _, p := range req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions {
			if code, ok := codes[p.Partition]; ok {
				offset := map[int64]int64{Earliest: 10, Latest: 100}[p.Timestamp]
				t.Partitions = append(t.Partitions, kmsg.ListOffsetsResponseTopicPartition{
					Partition: p.Partition, Offset: offset, ErrorCode: code, UnknownTags: f.listPositions(&p.UnknownTags),
				})
				codes[p.Partition] = kerr.InvalidRequest.Code // for a duplicate
			}
		}
		resp.Topics = append(resp.Topics, t)
	default:
		f.respond(req, resp)
	}
	return resp, nil
}

func (f *fakeCluster) listPositions(request *kmsg.Tags) (response kmsg.Tags) {
	values := map[uint32][]byte{}
	request.Each(func(key uint32, value []byte) { values[key] = value })
	consumers, groups := values[grouplag.Tag], values[grouplag.GroupsTag]
	var positions []byte
	for at := 0; at < len(consumers); at += 8 {
		reader := grouplag.Reader{
			Group:    grouplag.Group(binary.BigEndian.Uint64(groups[at:])),
			Consumer: grouplag.Consumer(binary.BigEndian.Uint64(consumers[at:])),
		}
		positions = binary.BigEndian.AppendUint64(positions, uint64(f.positions.Of(reader)))
		response.Set(grouplag.Tag, positions)
	}
	return response
}

func TestPartitionsFailIndependently(t *testing.T) {
	f := &fakeCluster{}
	c := f.client()
	routes := c.Routes([]TopicPartition{{"t", 0}, {"t", 1}, {"t", 2}, {"t", 3}, {"t", 4}, {"t", 5}, {"denied", 0}, {"t", 0}}...)
	listed, err := c.ListOffsets(routes, OffsetQuery{Timestamp: Latest})
	for i, want := range []error{
		nil, io.EOF, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, ErrIncomplete, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, nil,
	} {
		if o := listed[i]; !errors.Is(o.Err, want) || (o.Offset == 100) != (want == nil) {
			t.Errorf("%v: %+v, want %v", routes[i], o, want)
		}
	}
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("got %v, want the error that is not retriable", err)
	}
	if want := []string{"Metadata -2", "ListOffsets 0", "ListOffsets 2"}; !slices.Equal(f.sent, want) {
		t.Errorf("sent %q, want %q", f.sent, want)
	}
}

func TestUnreachableBrokerIsTriedOnce(t *testing.T) {
	f := &fakeCluster{}
	c := f.client()
	c.Unreachable = map[int32]error{}
	results := SendEach[*kmsg.MetadataResponse](c, []int32{downNode, 0, downNode}, func(int32) kmsg.Request { return kmsg.NewPtrMetadataRequest() })
	if len(f.sent) != 2 || results[1].Err != nil || !errors.Is(results[2].Err, io.EOF) {
		t.Errorf("sent %q, got %+v", f.sent, results)
	}
}

func TestRetry(t *testing.T) {
	for _, test := range []struct {
		err      error
		attempts int
	}{
		{nil, 1},
		{io.EOF, 1},
		{&RequestError{Err: kerr.SaslAuthenticationFailed}, 1},
		{errors.Join(ErrGaveUp, kerr.NotCoordinator), 1},
		{&RequestError{Err: io.EOF}, 3},
		{BrokerError(kerr.NotCoordinator.Code, new("moved")), 3},
		{Transient(kerr.InvalidRequest), 3},
	} {
		attempts := 0
		err := Retry{If: Retriable, For: 100 * time.Millisecond}.Do(Immediate{}, func() error {
			attempts++
			return test.err
		})
		if attempts != test.attempts || !errors.Is(err, test.err) || Retriable(err) {
			t.Errorf("%v: %v after %d attempts, want %d", test.err, err, attempts, test.attempts)
		}
	}
}

func TestRetryLimitsAttempts(t *testing.T) {
	attempts := 0
	err := Retry{If: Retriable, For: Forever, MaxAttempts: 4}.Do(Immediate{}, func() error {
		attempts++
		return kerr.NotCoordinator
	})
	if attempts != 4 || !errors.Is(err, ErrGaveUp) || !errors.Is(err, kerr.NotCoordinator) {
		t.Errorf("%v after %d attempts", err, attempts)
	}
}

type mapCache map[Destination]int32

func (m mapCache) Coordinator(key CoordinatorKey) (int32, bool) { return m[key], m[key] != 0 }
func (m mapCache) Forget(to Destination)                        { delete(m, to) }

func (m mapCache) SetCoordinator(key CoordinatorKey, node int32) error {
	m[key] = node
	return nil
}

func TestAtForgetsOnlyStaleRoutes(t *testing.T) {
	leader, coordinator := TopicPartition{"t", 0}, CoordinatorKey{Name: "g"}
	for _, test := range []struct {
		to   Destination
		err  error
		kept bool
	}{
		{leader, nil, true},
		{leader, kerr.NotEnoughReplicas, true},
		{leader, kerr.NotLeaderForPartition, false},
		{leader, &RequestError{Err: io.EOF}, false},
		{coordinator, kerr.CoordinatorLoadInProgress, true},
		{coordinator, kerr.UnknownTopicID, true},
		{coordinator, BrokerError(kerr.NotCoordinator.Code, new("moved")), false},
	} {
		c, cache := new(fakeCluster).client(), mapCache{test.to: 1}
		c.Cache = cache
		err := c.At(test.to, func(int32) error { return test.err })
		if _, kept := cache[test.to]; kept != test.kept || err != test.err {
			t.Errorf("%+v: got %v, kept %v", test, err, kept)
		}
	}
}

func TestAtLooksUpUntilItFindsTheCoordinator(t *testing.T) {
	code := kerr.CoordinatorNotAvailable.Code
	f := &fakeCluster{respond: func(req kmsg.Request, resp kmsg.Response) {
		node := 6 + int32(req.(*kmsg.FindCoordinatorRequest).CoordinatorType)
		resp.(*kmsg.FindCoordinatorResponse).Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{NodeID: node, ErrorCode: code}}
		code = 0
	}}
	c := f.client()
	c.Cache = mapCache{}
	var tried []int32
	for range 3 {
		_ = c.At(CoordinatorKey{1, "id"}, func(node int32) error {
			tried = append(tried, node)
			return nil
		})
	}
	if len(f.sent) != 2 || !slices.Equal(tried, []int32{7, 7}) {
		t.Errorf("sent %q, tried the nodes %v", f.sent, tried)
	}
}

func TestForEachStopsAtPermanentError(t *testing.T) {
	errs, started := []error{kerr.NotCoordinator, nil, kerr.InvalidRequest, nil}, 0
	err := ForEach(Immediate{}, len(errs), 1, func(i int) error {
		started++
		return errs[i]
	})
	if err != kerr.InvalidRequest || started != 3 {
		t.Errorf("%v after %d tasks", err, started)
	}
}

func TestFetchErrors(t *testing.T) {
	outOfRange := []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.OffsetOutOfRange.Code}}
	for want, response := range map[error]kmsg.FetchResponse{
		ErrIncomplete:         {},
		kerr.UnknownTopicID:   {ErrorCode: kerr.UnknownTopicID.Code},
		kerr.OffsetOutOfRange: {Topics: []kmsg.FetchResponseTopic{{Partitions: outOfRange}}},
	} {
		f := &fakeCluster{respond: func(_ kmsg.Request, resp kmsg.Response) { *resp.(*kmsg.FetchResponse) = response }}
		if data, err := f.client().Fetch(Route{}, 0, FetchOptions{}); err != want || (data != nil) != (want == kerr.OffsetOutOfRange) {
			t.Errorf("got %v, %v, want %v", data, err, want)
		}
	}
}

func TestFetchClearsOnlyTheErrorOfALoadingLeader(t *testing.T) {
	for _, test := range []struct {
		code          *kerr.Error
		highWatermark int64
		want          error
	}{
		{kerr.NotLeaderForPartition, 1, nil},
		{kerr.NotLeaderForPartition, 0, kerr.NotLeaderForPartition},
		{kerr.OffsetOutOfRange, 1, kerr.OffsetOutOfRange},
	} {
		f := &fakeCluster{respond: func(_ kmsg.Request, resp kmsg.Response) {
			partitions := []kmsg.FetchResponseTopicPartition{{ErrorCode: test.code.Code, HighWatermark: test.highWatermark}}
			resp.(*kmsg.FetchResponse).Topics = []kmsg.FetchResponseTopic{{Partitions: partitions}}
		}}
		if _, err := f.client().Fetch(Route{}, 0, FetchOptions{}); err != test.want {
			t.Errorf("%s with the high watermark %d: got %v, want %v", test.code.Message, test.highWatermark, err, test.want)
		}
	}
}

func TestTopicFollowsSizeOnlyWithTheTag(t *testing.T) {
	var plain, tagged kmsg.MetadataResponseTopic
	backupwire.FollowsSize.Set(&tagged.UnknownTags)
	if without, with := NewTopic(plain).FollowsSize, NewTopic(tagged).FollowsSize; without || !with {
		t.Errorf("got %t without the tag and %t with it", without, with)
	}
}
