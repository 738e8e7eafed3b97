package testcluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Timeout turns a hang into a failure. It is far longer than any step takes on a
// slow machine.
const Timeout = 3 * time.Minute

// Await polls condition until it returns nil. After Timeout it fails the test
// with the last error.
func Await(t testing.TB, condition func() error) {
	t.Helper()
	timeout := time.After(Timeout)
	for backoff := 10 * time.Millisecond; ; backoff = min(2*backoff, 250*time.Millisecond) {
		err := condition()
		if err == nil {
			return
		}
		select {
		case <-time.After(backoff):
		case <-timeout:
			t.Fatalf("after %v: %v", Timeout, err)
		}
	}
}

// InSync returns nil if each node at addrs reports a leader and a full ISR for
// every partition of the topics, or of all topics if none is named. It asks every
// node because metadata reaches them at different times.
func InSync(ctx context.Context, addrs []string, topics ...string) error {
	return inSync(ctx, addrs, nil, topics)
}

func inSync(ctx context.Context, addrs []string, credentials []kgo.Opt, topics []string) error {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addrs...)}, credentials...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	for _, broker := range client.SeedBrokers() {
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
				return fmt.Errorf("topic %s: %w", *topic.Topic, err)
			}
			for _, p := range topic.Partitions {
				if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("%s/%d: leader %d, ISR %v, replicas %v", *topic.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
				}
			}
		}
	}
	return nil
}
