package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestStaleBrokerSendsAwayTheClientsThatNeedAnother(t *testing.T) {
	w := sizedCluster(t, 3)
	stale := w.nodes[3]
	createOn(w, "own", 3)
	createOn(w, "other", 1)
	createOn(w, metadata.ConsumerOffsets, 3, 1, 2)
	createOn(w, metadata.TransactionState, 1, 2, 3)
	elapse(w, time.Second)

	hearsOfFencing := false
	w.onCall = func(to metadata.NodeID, req kmsg.Request) (lost bool) {
		switch req := req.(type) {
		case *kmsg.BrokerHeartbeatRequest:
			return req.BrokerID == int32(stale.id)
		case *wire.LeaderCheck:
			return to == stale.id && !hearsOfFencing
		}
		return to == stale.id
	}
	w.until("the metadata is stale", stale.node.Table().MetadataStale)

	topic := func(name string) kmsg.Request {
		return &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
	}
	coordinator := func(version int16, keyType int8) kmsg.Request {
		return &kmsg.FindCoordinatorRequest{Version: version, CoordinatorType: keyType, CoordinatorKey: "k", CoordinatorKeys: []string{"k"}}
	}
	const group, transaction = 0, 1
	for _, isFenced := range []bool{false, true} {
		if hearsOfFencing = isFenced; isFenced {
			w.until("the broker knows that it is fenced", func() bool { _, ok := stale.node.Table().ReportedFenced(w.now); return ok })
		}
		for _, c := range []struct {
			name   string
			req    kmsg.Request
			closes bool
		}{
			{"all topics", &kmsg.MetadataRequest{Version: 9}, false},
			{"no topic", &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{}}, false},
			{"its own topic", topic("own"), isFenced},
			{"another leader's topic", topic("other"), true},
			{"another coordinator", coordinator(4, transaction), isFenced},
			{"a suspended coordinator", coordinator(4, group), true},
			{"a suspended coordinator, by an old client", coordinator(3, group), true},
		} {
			if got := stale.roundTrip(wire.Request{Body: c.req}).Close; got != c.closes {
				t.Errorf("fenced: %t; a request for %s closes the connection: %t", isFenced, c.name, got)
			}
		}
	}
}
