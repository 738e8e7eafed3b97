// Package hanging finds and aborts hanging transactions (KIP-664): those that are
// open on a partition although no coordinator will write their marker.
package hanging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const stateTopic = "__transaction_state"

var errCoordinatorsMoving = errors.New("a transaction coordinator is offline or moving: try again, or see pawl cluster health")

// Find returns the hanging transactions of the partitions. It does not judge by
// age: a transaction hangs if it is open both before and after the coordinators
// report that they do not track it.
func Find(ctx context.Context, client *kgo.Client, partitions kadm.TopicsSet) ([]kadm.DescribedProducer, error) {
	admin := kadm.NewClient(client)
	before, err := openTransactions(ctx, admin, partitions)
	if err != nil || len(before) == 0 {
		return nil, err
	}
	tracked, err := trackedTransactions(ctx, client, before)
	if err != nil {
		return nil, err
	}
	// txnKey identifies a transaction on a partition by its first offset.
	type txnKey struct {
		topic     string
		partition int32
		offset    int64
	}
	untracked := map[txnKey]bool{}
	for _, p := range before {
		// A coordinator tracks the transaction if it lists this partition, or is writing its markers
		// (PrepareCommit or PrepareAbort). txn is the zero value if no coordinator knows the producer.
		txn := tracked[p.ProducerID]
		if !strings.HasPrefix(txn.State, "Prepare") && !txn.Topics.Lookup(p.Topic, p.Partition) {
			untracked[txnKey{p.Topic, p.Partition, p.CurrentTxnStartOffset}] = true
		}
	}
	after, err := openTransactions(ctx, admin, partitions)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(after, func(p kadm.DescribedProducer) bool {
		return !untracked[txnKey{p.Topic, p.Partition, p.CurrentTxnStartOffset}]
	})
	for _, p := range found {
		if err := confirmLeader(ctx, client, p); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// confirmLeader fails unless the broker that described p leads its partition. A follower describes its producers too,
// but may lack a transaction's marker.
func confirmLeader(ctx context.Context, client *kgo.Client, p kadm.DescribedProducer) error {
	partitions := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: p.Partition, CurrentLeaderEpoch: -1}}
	req := kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.Topic, Partitions: partitions}}}
	resp, err := req.RequestWith(ctx, client.Broker(int(p.Leader)))
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		if len(topic.Partitions) == 1 && topic.Partitions[0].ErrorCode == kerr.NotLeaderForPartition.Code {
			return fmt.Errorf("describe the producers of %s/%d: %w", p.Topic, p.Partition, kerr.NotLeaderForPartition)
		}
	}
	return nil
}

// Abort writes an abort marker for a transaction that Find returned.
func Abort(ctx context.Context, client *kgo.Client, p kadm.DescribedProducer) error {
	// The coordinator epoch is -1 if the partition has no marker of this producer yet. Like Kafka's tool,
	// send 0 then.
	written, err := kadm.NewClient(client).WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, CoordinatorEpoch: max(p.CoordinatorEpoch, 0),
		Topics: kadm.TopicsSet{p.Topic: {p.Partition: {}}},
	})
	if err != nil {
		return err
	}
	result, ok := written[p.ProducerID].Topics[p.Topic].Partitions[p.Partition]
	if !ok {
		return errors.New("the WriteTxnMarkers response lacks the partition")
	}
	return result.Err
}

// openTransactions returns an entry for each producer and partition with an open transaction.
func openTransactions(ctx context.Context, admin *kadm.Client, partitions kadm.TopicsSet) ([]kadm.DescribedProducer, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	described, err := admin.DescribeProducers(ctx, partitions)
	if err != nil {
		return nil, err
	}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil {
			return nil, fmt.Errorf("describe the producers of %s/%d: %w", p.Topic, p.Partition, p.Err)
		}
	}
	return slices.DeleteFunc(described.SortedProducers(), func(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset < 0 }), nil
}

// trackedTransactions returns the coordinators' state of the producers, by producer
// id. ListTransactions silently omits a state partition that no broker leads, which
// would make healthy transactions look hanging, so leadership must be stable.
func trackedTransactions(ctx context.Context, client *kgo.Client, producers []kadm.DescribedProducer) (map[int64]kadm.DescribedTransaction, error) {
	var ids []int64
	for _, p := range producers {
		ids = append(ids, p.ProducerID)
	}
	slices.Sort(ids)
	admin := kadm.NewClient(client)
	before, beforeErr := coordinatorEpochs(ctx, client)
	listed, listErr := admin.ListTransactions(ctx, slices.Compact(ids), nil)
	after, afterErr := coordinatorEpochs(ctx, client)
	if err := cmp.Or(beforeErr, listErr, afterErr); err != nil {
		return nil, err
	}
	if !maps.Equal(before, after) {
		return nil, errCoordinatorsMoving
	}
	if len(listed) == 0 {
		return nil, nil
	}
	described, err := admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	if err != nil {
		return nil, err
	}
	tracked := map[int64]kadm.DescribedTransaction{}
	for _, txn := range described {
		if txn.Err == nil {
			tracked[txn.ProducerID] = txn
		} else if !errors.Is(txn.Err, kerr.TransactionalIDNotFound) {
			return nil, fmt.Errorf("transactional id %q: %w", txn.TxnID, txn.Err)
		}
	}
	return tracked, nil
}

// coordinatorEpochs returns the leader epoch of each state partition. It fails
// unless each has a leader on which all brokers agree.
func coordinatorEpochs(ctx context.Context, client *kgo.Client) (map[int32]int32, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(stateTopic)}}
	epochs := map[int32]int32{}
	for _, broker := range client.DiscoveredBrokers() {
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		for _, topic := range resp.Topics {
			if err := kerr.ErrorForCode(topic.ErrorCode); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				return nil, fmt.Errorf("%s: %w", stateTopic, err)
			}
			for _, p := range topic.Partitions {
				epoch, seen := epochs[p.Partition]
				if p.Leader < 0 || seen && epoch != p.LeaderEpoch {
					return nil, errCoordinatorsMoving
				}
				epochs[p.Partition] = p.LeaderEpoch
			}
		}
	}
	return epochs, nil
}
