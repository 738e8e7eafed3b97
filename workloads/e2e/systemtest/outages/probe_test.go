//go:build outages && linux

package outages

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// inputTopic is written by the probe and read by the consumers and relays, whose outages therefore do not include that
// of a producer.
const inputTopic = "input"

var (
	probeAcks   = stream{"probe", acked}
	probeErrors = stream{"probe", failed}
)

// startProbe writes to each partition of inputTopic at every node that claims to lead it, until the test ends. It never
// retries a record, so it counts each error and each closed connection.
func (b *testbed) startProbe(interval time.Duration, sizeBytes int) {
	ctx := b.t.Context()
	for i := range b.Nodes {
		for p := range partitions {
			node := b.newClient().SeedBrokers()[i]
			go func() {
				var topicID [16]byte
				leads := false
				for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
					if !leads {
						topicID = awaitLeadership(ctx, node, nodeHosts[i], p)
					}
					key := rand.Text()
					leads = produceAt(ctx, node, topicID, p, encodeBatch(key, sizeBytes)) == nil
					if leads {
						b.events.add(probeAcks, p, key)
					} else {
						b.events.add(probeErrors, p, key)
					}
				}
			}()
		}
	}
}

// awaitLeadership waits until the node on h names itself as the partition's leader, or ctx ends.
func awaitLeadership(ctx context.Context, node *kgo.Broker, h host, partition int) (topicID [16]byte) {
	for ; ctx.Err() == nil; time.Sleep(pace) {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(inputTopic)}}
		resp, err := req.RequestWith(ctx, node)
		if err != nil || len(resp.Topics) == 0 {
			continue
		}
		for _, p := range resp.Topics[0].Partitions {
			if p.Partition == int32(partition) && p.Leader == int32(h) {
				return resp.Topics[0].TopicID
			}
		}
	}
	return topicID
}

// produceAt sends a batch once.
func produceAt(ctx context.Context, node *kgo.Broker, topicID [16]byte, partition int, batch []byte) error {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: inputTopic, TopicID: topicID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(partition), Records: batch}},
	}}
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func encodeBatch(key string, sizeBytes int) []byte {
	now := record.Timestamp(time.Now().UnixMilli())
	return record.NewBuilder().Append(now, []byte(key), make([]byte, sizeBytes)).Build(record.Options{})
}
