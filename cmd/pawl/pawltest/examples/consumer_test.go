package examples

import (
	"context"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/twmb/franz-go/pkg/kgo"
)

// groupOptions configures a franz-go member of a consumer group. Its short timeouts let the group recover
// between faults.
func groupOptions(ctx context.Context, dialer *pawltest.Dialer, group string) []kgo.Opt {
	return []kgo.Opt{
		kgo.WithContext(ctx), kgo.SeedBrokers(dialer.Addrs()...), kgo.Dialer(dialer.DialContext),
		kgo.WithDecompressor(pawltest.Decompressor()), kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(6 * time.Second), kgo.HeartbeatInterval(time.Second), kgo.MetadataMinAge(500 * time.Millisecond),
	}
}

// closeWith closes a client when ctx ends, which unblocks its calls, or else when the result is called.
func closeWith(ctx context.Context, closeClient func()) func() {
	stop := context.AfterFunc(ctx, closeClient)
	return func() {
		if stopped := stop(); stopped {
			closeClient()
		}
	}
}

// consumer copies orders to a database.
type consumer struct {
	db          database
	commitEarly bool // the bug: a crash after the commit skips the records that were not yet inserted
}

func (c *consumer) run(ctx context.Context, dialer *pawltest.Dialer) error {
	client, err := kgo.NewClient(groupOptions(ctx, dialer, "consumers")...)
	if err != nil {
		return err
	}
	defer closeWith(ctx, client.Close)()
	for ctx.Err() == nil {
		records := client.PollRecords(ctx, 20).Records()
		if c.commitEarly {
			if err := client.CommitRecords(ctx, records...); err != nil {
				return err
			}
		}
		for _, r := range records {
			if err := sleep(ctx, 40*time.Millisecond); err != nil { // the database's latency
				return err
			}
			c.db.insert(r.Key, r.Value)
		}
		if !c.commitEarly {
			if err := client.CommitRecords(ctx, records...); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *consumer) test(t *testing.T, cluster *pawltest.Cluster) pawltest.Difference {
	cluster.CreateTopic("orders", 3)
	stopFeed := feed(t, cluster, "orders")
	instance := cluster.Run("consumer", c.run)
	cluster.InjectFaults(time.Minute)
	input := stopFeed()
	cluster.AwaitCommitted("consumers", "orders")
	time.Sleep(time.Second) // of fake time: an early commit precedes the last inserts
	instance.Stop()
	return pawltest.Compare(input, c.db.all())
}

func TestEarlyCommitIsCaught(t *testing.T) {
	wantCaught(t, func(t *testing.T, cluster *pawltest.Cluster) bool {
		difference := (&consumer{commitEarly: true}).test(t, cluster)
		t.Log(difference.AtLeastOnce())
		return len(difference.Lost) > 0
	})
}

func TestConsumerLosesNothing(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		if err := new(consumer).test(t, cluster).AtLeastOnce(); err != nil {
			t.Error(err)
		}
	})
}
