package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestSlowClockRejectsNoCorrectlyDatedRecord(t *testing.T) {
	const hourMillis = record.Timestamp(time.Hour / time.Millisecond)
	w := newTestCluster(t, 1, 3)
	slow := w.nodes[2]
	slow.wallSkew = -2 * hourMillis
	w.ready()
	create := createTopicRequest("t")
	create.Topics[0].NumPartitions, create.Topics[0].ReplicationFactor = 3, 1 // so that it needs no other node
	slow.roundTrip(wire.Request{Body: create})
	w.until("the node has measured its skew", func() bool { return slow.node.Sample(telemetry.Summary).ClockSkewMillis < -7_000_000 })
	var index int32
	for w.leader("t", index) != slow {
		index++
	}
	w.produce("t", index)
	expect := func(what string, timestamp record.Timestamp, want error) {
		t.Helper()
		batch := record.NewBuilder().Append(timestamp, nil, []byte("v")).Build(record.Options{})
		req := produceRequest("t", index, batch)
		req.Body.(*kmsg.ProduceRequest).Acks = 1
		req.Produce[0].Facts.MinTimestamp, req.Produce[0].Facts.MaxTimestamp = timestamp, timestamp
		resp := slow.roundTrip(req).Body.(*kmsg.ProduceResponse)
		if got := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); got != want {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	now := w.nodes[1].Wall()
	expect("a correctly dated record", now, nil)
	expect("a record from the future", now+2*hourMillis, kerr.InvalidTimestamp)
	w.nodes[1].kill()
	w.until("the cluster time is unknown", func() bool {
		_, known := slow.node.ClusterTime()
		return !known
	})
	expect("a correctly dated record without a controller", now, nil)
}
