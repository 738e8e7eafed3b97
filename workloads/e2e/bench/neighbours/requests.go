//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file builds the requests that several rows send, and finds the nodes that take them.

const (
	noProducer    = -1
	timeoutMillis = 120_000
	pollInterval  = 100 * time.Millisecond

	groupCoordinator, transactionCoordinator = 0, 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// batch encodes the record with a number. Two records in turn have one key, so that compaction removes half of them.
func batch(number int, producerID int64, valueBytes int) []byte {
	record := kmsg.Record{Key: binary.BigEndian.AppendUint32(nil, uint32(number/2)), Value: make([]byte, valueBytes)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: producerID, NumRecords: 1, Records: record.AppendTo(nil),
	}
	if producerID == noProducer {
		b.ProducerEpoch, b.FirstSequence = -1, -1
	}
	const lengthAt, crcAt = 8, 17
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[lengthAt:], uint32(len(out)-lengthAt-4))
	binary.BigEndian.PutUint32(out[crcAt:], crc32.Checksum(out[crcAt+4:], castagnoli))
	return out
}

func produceRequest(topic string, partition int32, records []byte) kmsg.Request {
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: timeoutMillis, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}},
	}}}
}

func fetchRequest(topic string, partition int32, offset int64) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.SessionEpoch = 12, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

// commitRequest commits in the first partitions of a topic. Its version is the last that can set the retention.
func commitRequest(group, topic string, partitions int, retentionMillis int64) kmsg.Request {
	t := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for p := range int32(partitions) {
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
	}
	return &kmsg.OffsetCommitRequest{
		Version: 4, Group: group, Generation: -1, RetentionTimeMillis: retentionMillis, Topics: []kmsg.OffsetCommitRequestTopic{t},
	}
}

// metadataRequest asks for all topics if it names none.
func metadataRequest(topics ...string) kmsg.Request {
	req := &kmsg.MetadataRequest{Version: 12}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return req
}

// firstError returns the first error code in the response to a request that writes or reads records, offsets or ids.
func firstError(resp kmsg.Response) error {
	var code int16
	switch resp := resp.(type) {
	case *kmsg.ProduceResponse:
		code = resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.FetchResponse:
		if code = resp.ErrorCode; code == 0 && len(resp.Topics) > 0 {
			code = resp.Topics[0].Partitions[0].ErrorCode
		}
	case *kmsg.OffsetCommitResponse:
		code = resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.MetadataResponse:
		code = resp.Topics[0].ErrorCode
	case *kmsg.InitProducerIDResponse:
		code = resp.ErrorCode
	}
	return kerr.ErrorForCode(code)
}

// leaders returns the address of the leader of each partition of a topic.
func (r *row) leaders(ctx context.Context, topic string) ([]string, error) {
	resp, err := callOnce[*kmsg.MetadataResponse](ctx, r.Nodes[0].Addr, metadataRequest(topic))
	if err != nil {
		return nil, err
	}
	addrs := make([]string, len(resp.Topics[0].Partitions))
	for _, p := range resp.Topics[0].Partitions {
		if p.Leader < 0 {
			return nil, fmt.Errorf("%s-%d has no leader", topic, p.Partition)
		}
		addrs[p.Partition] = r.Nodes[p.Leader-1].Addr
	}
	return addrs, firstError(resp)
}

// coordinators returns the address of the coordinator of each key.
func (r *row) coordinators(ctx context.Context, kind int8, keys ...string) ([]string, error) {
	req := &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorType: kind, CoordinatorKeys: keys}
	resp, err := callOnce[*kmsg.FindCoordinatorResponse](ctx, r.Nodes[0].Addr, req)
	if err != nil {
		return nil, err
	}
	byKey := map[string]string{}
	for _, c := range resp.Coordinators {
		if err := kerr.ErrorForCode(c.ErrorCode); err != nil {
			return nil, fmt.Errorf("find the coordinator of %s: %w", c.Key, err)
		}
		byKey[c.Key] = net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port)))
	}
	addrs := make([]string, len(keys))
	for i, key := range keys {
		addrs[i] = byKey[key]
	}
	return addrs, nil
}

// flood sends the requests with the numbers from 0 to n, and repeats those that fail. route returns the addresses of
// the nodes that take the requests with the given numbers.
func flood(ctx context.Context, n int, route func(numbers []int) ([]string, error), request func(number int) kmsg.Request) error {
	const workers, window = 8, 500
	return parallel(ctx, workers, func(ctx context.Context, worker int) error {
		for from := worker * window; from < n; from += workers * window {
			var left []int
			for i := from; i < min(from+window, n); i++ {
				left = append(left, i)
			}
			err := retry(ctx, pollInterval, func() error {
				addrs, err := route(left)
				if err != nil {
					return err
				}
				byAddr := map[string][]int{}
				for i, addr := range addrs {
					byAddr[addr] = append(byAddr[addr], left[i])
				}
				left = nil
				for addr, numbers := range byAddr {
					if failed, sendErr := sendWindow(ctx, addr, numbers, request); sendErr != nil {
						left, err = append(left, failed...), sendErr
					}
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func sendWindow(ctx context.Context, addr string, numbers []int, request func(int) kmsg.Request) (failed []int, err error) {
	c, err := dial(ctx, addr, neighbourID)
	if err != nil {
		return numbers, err
	}
	defer c.close()
	var requests []kmsg.Request
	for _, i := range numbers {
		requests = append(requests, request(i))
	}
	responses, err := c.pipeline(requests...)
	if err != nil {
		return numbers, err
	}
	for i, resp := range responses {
		if respErr := firstError(resp); respErr != nil {
			failed, err = append(failed, numbers[i]), respErr
		}
	}
	return failed, err
}

// produce writes n batches to a topic, in turn to each of its partitions.
func (r *row) produce(ctx context.Context, topic string, n int, batch func(number int) []byte) error {
	var leaders []string
	err := retry(ctx, pollInterval, func() (err error) {
		leaders, err = r.leaders(ctx, topic)
		return err
	})
	if err != nil {
		return err
	}
	route := func(numbers []int) (addrs []string, err error) {
		current, err := r.leaders(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, i := range numbers {
			addrs = append(addrs, current[i%len(current)])
		}
		return addrs, nil
	}
	return flood(ctx, n, route, func(i int) kmsg.Request { return produceRequest(topic, int32(i%len(leaders)), batch(i)) })
}

// floodCoordinators sends a request for each of r.size keys to its coordinator.
func (r *row) floodCoordinators(ctx context.Context, kind int8, request func(key string) kmsg.Request) error {
	key := func(i int) string { return fmt.Sprintf("%s-%d", neighbourID, i) }
	route := func(numbers []int) ([]string, error) {
		var keys []string
		for _, i := range numbers {
			keys = append(keys, key(i))
		}
		return r.coordinators(ctx, kind, keys...)
	}
	return flood(ctx, r.size, route, func(i int) kmsg.Request { return request(key(i)) })
}

// createTopics creates topics in one request. Each setting has the form key=value.
func (r *row) createTopics(ctx context.Context, names []string, partitions, replicas int, settings ...string) error {
	configs := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs[key] = &value
	}
	responses, err := r.admin.CreateTopics(ctx, int32(partitions), int16(replicas), configs, names...)
	if err != nil {
		return err
	}
	return responses.Error()
}

func topicNames(from, to int) (names []string) {
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprintf("%s-%05d", neighbourID, i))
	}
	return names
}
