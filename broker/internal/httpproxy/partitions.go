package httpproxy

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type topicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func (tp topicPartition) String() string { return fmt.Sprintf("%.300s-%d", tp.Topic, tp.Partition) }

// sortedPartitions returns a slice that is not nil, so that it encodes as a JSON array.
func sortedPartitions(partitions iter.Seq[topicPartition]) []topicPartition {
	sorted := slices.AppendSeq([]topicPartition{}, partitions)
	slices.SortFunc(sorted, func(a, b topicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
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

// logEnd is one end of a log, as the timestamp of a ListOffsets request.
type logEnd int64

const (
	latest   logEnd = -1
	earliest logEnd = -2
)

type isolationLevel int8

const (
	readUncommitted isolationLevel = iota
	readCommitted
)

// listOffsets asks the leaders once. After an error it still returns the offsets that it has found.
func listOffsets(
	ctx context.Context, client *kgo.Client, partitions []topicPartition, end logEnd, isolation isolationLevel,
) (map[topicPartition]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = int8(isolation)
	for topic, indexes := range byTopic(partitions) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, index := range indexes {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
				Partition:          index,
				CurrentLeaderEpoch: -1,
				Timestamp:          int64(end),
			})
		}
		req.Topics = append(req.Topics, t)
	}
	offsets := map[topicPartition]int64{}
	var failure error
	for _, shard := range client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			failure = fmt.Errorf("list offsets: %w", shard.Err)
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				tp := topicPartition{t.Topic, p.Partition}
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					failure = fmt.Errorf("list offsets of %v: %w", tp, err)
				} else {
					offsets[tp] = p.Offset
				}
			}
		}
	}
	return offsets, failure
}

// listAllOffsets is listOffsets with retries.
func listAllOffsets(
	ctx context.Context, client *kgo.Client, partitions []topicPartition, end logEnd, isolation isolationLevel,
) (map[topicPartition]int64, error) {
	all := map[topicPartition]int64{}
	err := retry(ctx, func(ctx context.Context) error {
		offsets, err := listOffsets(ctx, client, partitions, end, isolation)
		maps.Copy(all, offsets)
		return err
	})
	return all, err
}
