package transaction

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

type (
	describeRequest  = kmsg.DescribeTransactionsRequest
	describeResponse = kmsg.DescribeTransactionsResponse
)

func init() {
	register((*shard).describeTransactions, coordination.Routing[*describeRequest, *describeResponse]{
		Key: func(r *describeRequest) (string, error) { return validateID(r.TransactionalIDs[0]) },
		Split: func(r *describeRequest) []*describeRequest {
			return coordination.SplitBy(r, func(r *describeRequest) *[]string { return &r.TransactionalIDs })
		},
		Merge: func(whole, part *describeResponse) {
			whole.TransactionStates = append(whole.TransactionStates, part.TransactionStates...)
		},
	})
}

// Description is the state of a transactional id. In a Prepare state it lists only the
// partitions that still lack their marker (KIP-664).
type Description = kmsg.DescribeTransactionsResponseTransactionState

// describeTransactions handles DescribeTransactions. The runtime has split the request, so req names a single id.
func (s *shard) describeTransactions(_ *wire.Request, req *describeRequest, _ eventTime, _ *effects) (*describeResponse, error) {
	id := req.TransactionalIDs[0]
	if s.entries[id] == nil {
		return nil, wire.ErrTransactionalIDNotFound
	}
	return &describeResponse{Version: req.Version, TransactionStates: []Description{s.describe(id)}}, nil
}

func (s *shard) describe(id string) Description {
	e := s.entries[id]
	d := Description{
		TransactionalID: id, State: e.status.String(), TimeoutMillis: e.timeoutMillis, StartTimestamp: int64(e.startedAt),
		ProducerID: int64(e.current.ID), ProducerEpoch: int16(e.current.Epoch),
	}
	partitions := e.partitions
	// An id in a Prepare state has a completion, which tracks the missing markers once the Prepare record commits.
	if c := s.completions[id]; c != nil && c.pendingMarkers != nil {
		partitions = nil
		for _, target := range c.targets {
			if _, unwritten := c.pendingMarkers[target]; unwritten {
				partitions = append(partitions, target.Partition)
			}
		}
		partitions = slices.Compact(partitions)
	}
	for topic, indexes := range byTopic(partitions) {
		d.Topics = append(d.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: indexes})
	}
	return d
}

// DescribeAll describes the ids of every active shard, including uncommitted changes.
func DescribeAll(rt *coordination.Runtime) (all []Description) {
	for active := range rt.ActiveShards() {
		s := active.Shard.(*shard)
		for id := range s.ids.All {
			all = append(all, s.describe(id))
		}
	}
	return all
}
