package delay

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// stuckCoordinator has a decided transaction that never completes.
type stuckCoordinator struct {
	cluster.Node
	topic string
}

func (n stuckCoordinator) Transactions() []kmsg.DescribeTransactionsResponseTransactionState {
	topics := []kmsg.DescribeTransactionsResponseTransactionStateTopic{{Topic: n.topic, Partitions: []int32{0}}}
	return []kmsg.DescribeTransactionsResponseTransactionState{{State: "PrepareCommit", Topics: topics}}
}

func TestATopicInTheTrashExcusesItsMarkersOnlyDuringAFault(t *testing.T) {
	for _, test := range []struct {
		topic                 string
		trashIsDown, violates bool
	}{
		{"reused", true, false},
		{"reused", false, true},
		{"other", true, true},
	} {
		cfg := swarm.Plain()
		cfg.Nodes, cfg.Replication, cfg.Trash.RetentionMillis = 3, 3, 600_000
		c := cluster.New(1, cfg)
		conns := workload.New(c).Probe
		c.Settings = append(c.Settings, cluster.Setting("transaction.state.log.num.partitions", 1))
		Attach(c)
		c.Boot()
		c.AwaitConvergence()
		send := func(req kmsg.Request) {
			conns.Send(req, func(kmsg.Response, error) {})
			c.RunFor(200 * time.Millisecond)
		}
		create := func(name string, node int32) {
			req := (&kafka.NewTopic{Name: name, Partitions: -1, Replication: -1}).Request()
			req.Topics[0].ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{node}}}
			send(req)
		}
		send(&kmsg.FindCoordinatorRequest{CoordinatorType: kafka.TransactionCoordinator, CoordinatorKey: "id", CoordinatorKeys: []string{"id"}})
		create("reused", 3)
		send(kafka.DeleteTopicRequest("reused"))
		create("reused", 2)
		create("other", 2)
		if _, ok := c.Check.Newest().Topic(metadata.TransactionState); !ok || c.Failed() {
			t.Fatal("no coordinator:", c.Check.First())
		}
		if test.trashIsDown {
			c.Machine(3).HeldDown = true
			c.Machine(3).Kill()
		}
		c.Machine(1).Node = stuckCoordinator{c.Machine(1).Node, test.topic}
		c.RunFor(10 * time.Second)
		if v := c.Check.First(); (v != nil) != test.violates || v != nil && v.Check != "transaction markers are not delayed" {
			t.Errorf("%+v: got %v", test, v)
		}
	}
}
