package cli

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// remoteWaitMillis is how long fetchOnce waits for records, which the leader may have to read from the object store.
const remoteWaitMillis = 2000

// fetchOnce sends one Fetch to the leader of a partition. It returns the records from offset on, and the offset
// at which to continue. Unlike a consumer, it shows that offsets without records have been passed.
func fetchOnce(ctx context.Context, client *kgo.Client, topic kadm.TopicDetail, partition int32, offset int64, maxBytes int32, readCommitted bool) (records []*kgo.Record, next int64, err error) {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, offset, maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis = 1, remoteWaitMillis
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic.Topic, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, Topic: topic.Topic, Partition: partition}
	if readCommitted {
		req.IsolationLevel = readCommittedLevel
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	resp, err := req.RequestWith(ctx, client.Broker(int(topic.Partitions[partition].Leader)))
	if err != nil {
		return nil, 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, 0, errors.Join(errors.New("the fetch response lacks the partition"), kerr.ErrorForCode(resp.ErrorCode))
	}
	fetched, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	return fetched.Records, next, fetched.Err
}
