package relay

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func requestFrame(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 0)
}

func responseFrame(resp kmsg.Response) []byte {
	frame := make([]byte, 8)
	if resp.IsFlexible() {
		frame = append(frame, 0)
	}
	frame = resp.AppendTo(frame)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-prefixBytes))
	return frame
}

func newLink() *link {
	return &link{client: New().NewClient("a"), advertised: map[int32]int32{1: 2}, pending: map[int32]*Request{}}
}

func responsesWithPort(port int32) []kmsg.Response {
	return []kmsg.Response{
		&kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{Port: port}}},
		&kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{Port: port}}},
		&kmsg.FindCoordinatorResponse{Port: port, Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{Port: port}}},
		&kmsg.ProduceResponse{Brokers: []kmsg.ProduceResponseBroker{{Port: port}}},
		&kmsg.FetchResponse{Brokers: []kmsg.FetchResponseBroker{{Port: port}}},
		&kmsg.ShareFetchResponse{NodeEndpoints: []kmsg.ShareFetchResponseNodeEndpoint{{Port: port}}},
		&kmsg.ShareAcknowledgeResponse{NodeEndpoints: []kmsg.ShareAcknowledgeResponseNodeEndpoint{{Port: port}}},
	}
}

func TestResponsesNameTheClientsOwnPorts(t *testing.T) {
	for i, resp := range responsesWithPort(1) {
		for version := range resp.MaxVersion() + 1 {
			l, want := newLink(), responsesWithPort(2)[i]
			resp.SetVersion(version)
			want.SetVersion(version)
			l.pending[0] = &Request{Client: l.client, Key: kmsg.Key(resp.Key()), version: version}
			if !bytes.Equal(l.passResponse(responseFrame(resp)), responseFrame(want)) {
				t.Errorf("%T version %d keeps the broker's port", resp, version)
			}
		}
	}
}

func commitFrame(offset int64) []byte {
	return requestFrame(&kmsg.OffsetCommitRequest{Version: 8, Group: "g",
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}})
}

func TestOnlyANewOffsetAdvances(t *testing.T) {
	l := newLink()
	for _, offset := range []int64{5, 5, 6} {
		l.passRequest(commitFrame(offset))
		l.passResponse(responseFrame(&kmsg.OffsetCommitResponse{Version: 8}))
	}
	if h := l.client.relay.History(); !h[0].Advances || h[1].Advances || !h[2].Advances || h[2].String() != "OffsetCommit t/0@6: ok" {
		t.Errorf("got %+v", h)
	}
}

func TestCloseEndsAWriteBehindAHeldRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		defer r.Close()
		r.SetRule(func(*Request) Action { return Hold })
		near, far := net.Pipe()
		broker, _ := net.Pipe()
		conn := r.NewClient("a").ForwardPipe(near, far, broker)
		conn.Write(commitFrame(1))
		time.AfterFunc(time.Second, func() { conn.Close() })
		if _, err := conn.Write(commitFrame(2)); err == nil {
			t.Error("the write has succeeded")
		}
	})
}

func FuzzRequestsPassUnchanged(f *testing.F) {
	batch := (&kmsg.RecordBatch{Length: 49, LastOffsetDelta: 2}).AppendTo(nil)
	f.Add(commitFrame(1)[prefixBytes:])
	f.Add(requestFrame(&kmsg.ProduceRequest{Version: 7,
		Topics: []kmsg.ProduceRequestTopic{{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}})[prefixBytes:])
	f.Add([]byte{0x7f, 0})
	f.Fuzz(func(t *testing.T, body []byte) {
		frame := kbin.AppendBytes(nil, body)
		if passed := newLink().passRequest(bytes.Clone(frame)); !bytes.Equal(passed, frame) {
			t.Errorf("got %x", passed)
		}
	})
}
