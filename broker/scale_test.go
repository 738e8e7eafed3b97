package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestIdleRaftMessagesGrowLinearlyWithBrokers(t *testing.T) {
	perBroker := func(brokers int) int {
		w, messages := newTestCluster(t, 3, brokers), 0
		w.ready()
		w.onCall = func(_ metadata.NodeID, req kmsg.Request) bool {
			if raft, ok := req.(*wire.QuorumMessages); ok {
				messages += len(raft.Messages)
			}
			return false
		}
		elapse(w, 2*time.Second)
		return messages / brokers
	}
	if small, large := perBroker(4), perBroker(20); small == 0 || 2*large > 3*small {
		t.Errorf("%d Raft messages per broker with 20 brokers, and %d with 4", large, small)
	}
}
