package httpproxy

import (
	"context"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
)

type topicPartition = kclient.TopicPartition

// sortedPartitions returns a slice that is not nil, so that it encodes as a JSON array.
func sortedPartitions(partitions iter.Seq[topicPartition]) []topicPartition {
	sorted := slices.AppendSeq([]topicPartition{}, partitions)
	slices.SortFunc(sorted, topicPartition.Compare)
	return slices.Compact(sorted)
}

// byTopic groups partitions as Kafka's requests do.
func byTopic(partitions []topicPartition) map[string][]int32 {
	topics := map[string][]int32{}
	for _, tp := range partitions {
		topics[tp.Topic] = append(topics[tp.Topic], tp.Partition)
	}
	return topics
}

// listOffsets returns an offset of every partition, with retries.
func listOffsets(ctx context.Context, client *kgo.Client, partitions []topicPartition, query kclient.OffsetQuery) (offsets map[topicPartition]int64, err error) {
	err = retry(ctx, func(ctx context.Context) (err error) {
		offsets, err = franz.New(ctx, client).Offsets(partitions, query)
		return err
	})
	return offsets, err
}
