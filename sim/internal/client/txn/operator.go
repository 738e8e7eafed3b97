package txn

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// StatePartitions is the number of partitions of __transaction_state.
const StatePartitions = 2

// StartOperator starts a client that creates and deletes the scratch topic, and reassigns
// the partitions of the workload and of __transaction_state.
func (w *Workload) StartOperator(maxPause time.Duration) *Client {
	c, partitions, exists := w.newClient("txn-operator", maxPause), w.Partitions(), false
	for i := range int32(StatePartitions) {
		partitions = append(partitions, history.Partition{Topic: metadata.TransactionState, Index: i})
	}
	ask := func(what string, req kmsg.Request) {
		c.turns.Describe(what)
		c.call(func(conns *kafka.Cluster, answer kafka.Answer) { conns.Ask(req, answer) }, 1, ignore)
	}
	c.act = func() {
		name := w.Scratch.Name
		// Turns that do not reassign alternate between creating and deleting, whether or not the previous
		// request succeeded.
		if w.Reassign && c.rng.IntN(3) > 0 {
			ask(w.DrawReassignment(pick(c.rng, partitions), c.conns.Nodes(), c.rng))
		} else if exists = !exists; exists {
			ask("create "+name, w.Scratch.Request())
		} else {
			ask("delete "+name, &kmsg.DeleteTopicsRequest{TopicNames: []string{name}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}, TimeoutMillis: 1000})
		}
	}
	return c
}
