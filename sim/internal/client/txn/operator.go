package txn

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// StatePartitions is the number of partitions of __transaction_state.
const StatePartitions = 2

// StartOperator starts a client that creates and deletes the scratch topic, and reassigns
// the partitions of the workload and of __transaction_state.
func (w *Workload) StartOperator(maxPause time.Duration) *Client {
	c := w.newClient("txn-operator", maxPause)
	partitions := w.Partitions()
	for i := range int32(StatePartitions) {
		partitions = append(partitions, history.Partition{Topic: metadata.TransactionState, Index: i})
	}
	scratchExists := false
	c.act = func() {
		name := w.ScratchTopic.Name
		// Turns that do not reassign alternate between creating and deleting, whether or not the previous
		// request succeeded.
		if w.MayReassign && c.Rand.IntN(3) > 0 {
			c.Attempt(w.DrawReassignment(pick(c.Rand, partitions), c.Conns.Nodes(), c.Rand))
			return
		}
		scratchExists = !scratchExists
		if scratchExists {
			c.Attempt("create "+name, w.ScratchTopic.Request())
		} else {
			c.Attempt("delete "+name, kafka.DeleteTopicRequest(name))
		}
	}
	return c
}
