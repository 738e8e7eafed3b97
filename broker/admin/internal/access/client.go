package access

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ClientID is the client id of the Kafka requests that a node makes for its HTTP callers. Quotas can name it.
const ClientID = "pawl-http"

// ClientOptions configures a Kafka client that acts as the caller: every broker applies the ACLs and quotas
// of the caller's principal and address. It is for a client that cannot be shared, such as a consumer.
func (c Caller) ClientOptions() []kgo.Opt {
	key := c.clientKey()
	return append(c.guard.cfg.ClientOptions(key.principal, key.host),
		kgo.ClientID(ClientID), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond))
}

// Host returns the caller's IP address.
func (c Caller) Host() string { return remoteAddr(c.request).String() }

func (c Caller) clientKey() clientKey { return clientKey{c.Principal, c.Host()} }

// Client returns a client with ClientOptions that the caller's requests share. Call release when done with
// it, and never Close.
func (c Caller) Client() (client *kgo.Client, release func(), err error) {
	pooled, err := c.acquireClient()
	if err != nil {
		return nil, nil, err
	}
	return pooled.Client, func() { c.guard.clients.release(pooled) }, nil
}

func (c Caller) acquireClient() (*pooledClient, error) {
	return c.guard.clients.acquire(c.clientKey(), func() []kgo.Opt {
		return append(c.ClientOptions(), kgo.RecordPartitioner(partitioner{}), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.AllowIdempotentProduceCancellation())
	})
}

// Produce writes records as the caller with acks=all, and returns an error or nil for each. It sets the
// partition and offset of those that were written. A Partition of -1 is chosen by the hash of the key, as in
// Kafka's Java client, or without a key at random. A record that fails because ctx has ended may have been
// written.
func (c Caller) Produce(ctx context.Context, records ...*kgo.Record) []error {
	errs := make([]error, len(records))
	client, err := c.acquireClient()
	if err != nil {
		for i := range errs {
			errs[i] = err
		}
		return errs
	}
	defer c.guard.clients.release(client)

	failures := map[*kgo.Record]error{}
	for _, result := range client.ProduceSync(ctx, records...) {
		failures[result.Record] = result.Err
	}
	for i, record := range records {
		errs[i] = failures[record]
		// A client does not recover from some errors, such as a topic that was created again or a denied producer id.
		if errs[i] != nil && !errors.Is(errs[i], kerr.MessageTooLarge) {
			c.guard.clients.remove(client)
		}
	}
	return errs
}

// partitioner keeps the partition of a record that has one.
type partitioner struct{}

func (partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return topicPartitioner{byKey: kgo.StickyKeyPartitioner(nil).ForTopic(topic)}
}

type topicPartitioner struct{ byKey kgo.TopicPartitioner }

func (topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || r.Key != nil
}

func (p topicPartitioner) Partition(r *kgo.Record, partitions int) int {
	switch {
	case r.Partition >= 0:
		return int(r.Partition)
	case r.Key != nil:
		return p.byKey.Partition(r, partitions)
	}
	return rand.IntN(partitions)
}
