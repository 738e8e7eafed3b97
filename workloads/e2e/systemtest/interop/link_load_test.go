//go:build interop

package interop

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestLinkIsPromotedUnderLoad moves one application from Kafka while another keeps writing there, beside idle topics and groups.
func TestLinkIsPromotedUnderLoad(t *testing.T) {
	const idleTopics = 100
	kafka, dest := startKafkaCluster(t, 1, newAuthority(t)), startTxnCluster(t, 1, linkSettings...)
	topics := []string{"orders", "clicks"}
	for i := range idleTopics {
		topics = append(topics, fmt.Sprint("idle-", i))
	}
	admin := kadm.NewClient(kafka.Client())
	admin.SetTimeoutMillis(120_000)
	created, err := admin.CreateTopics(t.Context(), 3, 1, nil, topics...)
	check(t, cmp.Or(err, created.Error()))
	kafka.awaitInSync(topics...)
	for _, topic := range topics[2:] {
		offsets := kadm.Offsets{}
		offsets.AddOffset(topic, 0, 0, -1)
		testcluster.Await(t, func() error { return admin.CommitAllOffsets(t.Context(), topic, offsets) })
	}
	stopOrders, stopClicks := kafka.keepWriting("orders"), kafka.keepWriting("clicks")
	dest.MustRun("link", "create", "old", "--from", kafka.Nodes[0].Addr, "--timeout", "2m")
	wantCopy := func(topic string) {
		t.Helper()
		want := testcluster.Dump(kafka.AwaitStable(topic))
		if got := testcluster.Dump(dest.Read(topic)); !slices.Equal(got, want) {
			t.Errorf("topic %s has %d lines, which differ from Kafka's %d", topic, len(got), len(want))
		}
	}
	awaitBlocker := func(text string) {
		t.Helper()
		testcluster.Await(t, func() error {
			out, err := dest.Run("link", "promote", "old", "--topic", "orders", "--timeout", "5s")
			if err == nil {
				t.Fatalf("the promotion has not waited, although something %s:\n%s", text, out)
			}
			if !strings.Contains(out, text) {
				return fmt.Errorf("the promotion does not say %q:\n%s", text, out)
			}
			return nil
		})
	}
	awaitBlocker("is still being written")

	// A partition that has been idle in the link's fetch session is copied once it has a record.
	dest.AwaitOutput("idle-99", "topic", "list")
	check(t, kafka.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "idle-7", Partition: 2, Value: []byte("late")}).FirstErr())
	dest.MustRun("consume", "idle-7", "--from", "start", "--count", "1", "--timeout", "2m")

	// Kafka shows a group's first offset in a partition to no request for all offsets, until its transaction has ended.
	kafka.run("group seek billing --topic clicks --to 0")
	commit := kafka.beginOffsetCommit("billing", "orders", 5)
	stopOrders()
	awaitBlocker("has offsets in an open transaction")
	commit()
	dest.MustRun("link", "promote", "old", "--topic", "orders", "--timeout", "3m")
	wantCopy("orders")
	if out := dest.MustRun("group", "describe", "billing"); !regexp.MustCompile(`orders +0 +5 `).MatchString(out) {
		t.Errorf("the group lacks the offset of its transaction:\n%s", out)
	}

	stopClicks()
	dest.MustRun("link", "promote", "old", "--timeout", "3m")
	wantCopy("clicks")
	if out := dest.MustRun("group", "list"); strings.Count(out, "idle-") != idleTopics {
		t.Errorf("some of %d idle groups are missing:\n%s", idleTopics, out)
	}
}

// keepWriting writes up to 3,000 records a second to three partitions, until stop is called.
func (k *kafkaCluster) keepWriting(topic string) (stop func()) {
	client := k.Client()
	running, cancel := context.WithCancel(k.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); running.Err() == nil; <-tick {
			var records []*kgo.Record
			for i := range int32(30) {
				records = append(records, &kgo.Record{Topic: topic, Partition: i % 3, Value: fmt.Append(nil, time.Now())})
			}
			if err := client.ProduceSync(k.t.Context(), records...).FirstErr(); err != nil && running.Err() == nil {
				k.t.Errorf("write to %s: %v", topic, err)
			}
		}
	})
	stop = func() {
		cancel()
		writer.Wait()
	}
	k.t.Cleanup(stop)
	return stop
}

// beginOffsetCommit puts an offset of partition 0 into a transaction that has no records.
func (k *kafkaCluster) beginOffsetCommit(group, topic string, offset int64) (commit func()) {
	ctx, client := k.t.Context(), k.Client(kgo.MaxVersions(kversion.V3_8_0()))
	var producer *kmsg.InitProducerIDResponse
	testcluster.Await(k.t, func() (err error) {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &group, 600_000
		if producer, err = req.RequestWith(ctx, client); err != nil {
			return err
		}
		return kerr.ErrorForCode(producer.ErrorCode)
	})
	id, epoch := producer.ProducerID, producer.ProducerEpoch
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: group, ProducerID: id, ProducerEpoch: epoch, Group: group}).RequestWith(ctx, client)
	check(k.t, err)
	check(k.t, kerr.ErrorForCode(added.ErrorCode))
	req := &kmsg.TxnOffsetCommitRequest{TransactionalID: group, ProducerID: id, ProducerEpoch: epoch, Group: group, Generation: -1}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	pending, err := req.RequestWith(ctx, client)
	check(k.t, err)
	check(k.t, kerr.ErrorForCode(pending.Topics[0].Partitions[0].ErrorCode))
	return func() {
		ended, err := (&kmsg.EndTxnRequest{TransactionalID: group, ProducerID: id, ProducerEpoch: epoch, Commit: true}).RequestWith(ctx, client)
		check(k.t, err)
		check(k.t, kerr.ErrorForCode(ended.ErrorCode))
	}
}
