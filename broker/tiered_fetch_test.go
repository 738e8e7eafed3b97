package broker_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

// timedFetch returns the response to req, and how long that took.
func (h tieredHost) timedFetch(req *kmsg.FetchRequest) (*kmsg.FetchResponse, time.Duration) {
	began := h.now
	return overTheWire(h.tb, req, h.call(req)).(*kmsg.FetchResponse), h.now.Sub(began)
}

// eachFetchSetting runs test with fetches of the first offset of "t", which only the object store has.
func eachFetchSetting(t *testing.T, test func(*testing.T, tieredHost, *kmsg.FetchRequest)) {
	for _, minBytes := range []int32{0, 1, 1 << 20} {
		for _, maxWait := range []int32{0, 10, 3000} {
			for _, sessionEpoch := range []int32{-1, 0} {
				t.Run(fmt.Sprintf("bytes=%d,wait=%d,epoch=%d", minBytes, maxWait, sessionEpoch), func(t *testing.T) {
					h := newTieredHost(t)
					h.fill(4)
					req := h.fetchRequest(0, sessionEpoch, "t")
					req.MinBytes, req.MaxWaitMillis = minBytes, maxWait
					test(t, h, req)
				})
			}
		}
	}
}

func TestFetchOfOnePartitionWaitsForAHealthyStore(t *testing.T) {
	eachFetchSetting(t, func(t *testing.T, h tieredHost, req *kmsg.FetchRequest) {
		resp, _ := h.timedFetch(req)
		p := resp.Topics[0].Partitions[0]
		if req.MaxWaitMillis == 0 {
			h.wantCode(p.ErrorCode, kerr.NotLeaderForPartition)
		} else if len(p.RecordBatches) == 0 {
			t.Errorf("no records, error code %d", p.ErrorCode)
		}
	})
}

func TestFetchOfOnePartitionFailsDuringAnOutageOfTheStore(t *testing.T) {
	eachFetchSetting(t, func(t *testing.T, h tieredHost, req *kmsg.FetchRequest) {
		h.beginOutage()
		resp, took := h.timedFetch(req)
		p := resp.Topics[0].Partitions[0]
		h.wantCode(p.ErrorCode, kerr.NotLeaderForPartition)
		want := map[int32]time.Duration{0: 0, 10: 500 * time.Millisecond, 3000: 3 * time.Second}[req.MaxWaitMillis]
		if took < want || took > want+50*time.Millisecond {
			t.Errorf("the fetch took %v, want %v", took, want)
		}
		if kclient.ClearLoadingError(&p); p.ErrorCode != 0 {
			t.Error("pawl's own readers take the error for a change of leader")
		}
	})
}

func TestOutageOfTheStoreDelaysNoOtherPartitionOfAFetch(t *testing.T) {
	h := newTieredHost(t)
	h.want(h.call(&kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 1, ReplicationFactor: 1}}}))
	h.fill(4)
	h.want(h.as("ANONYMOUS", h.produceRequest(record.NewBuilder().Append(h.Wall(), nil, []byte("value")).Build(record.Options{}), "u")))
	h.beginOutage()
	req := h.fetchRequest(0, -1, "t", "u")
	req.MinBytes, req.MaxWaitMillis = 1, 3000
	resp, took := h.timedFetch(req)
	if took > 50*time.Millisecond {
		t.Errorf("the fetch took %v", took)
	}
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Errorf("the tiered partition has error code %d", code)
	}
	if len(resp.Topics[1].Partitions[0].RecordBatches) == 0 {
		t.Error("the local partition has no records")
	}
}
