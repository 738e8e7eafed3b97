package kill9

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// txnsPerMember is how many transactions a member runs before it becomes a zombie.
const txnsPerMember = 12

// txnCopier is a consume-transform-produce group that copies each partition of the
// writers' topic to the same partition of its own.
type txnCopier struct {
	t       *testing.T
	cluster *testcluster.Cluster
	name    string // of the group and of its output topic
	opts    []kgo.Opt

	commits       atomic.Int64
	fencedByEpoch atomic.Int64 // zombies whose transactional id was taken over
	fencedByGroup atomic.Int64 // zombies that had lost their membership
}

// run runs one member after another under a transactional id.
func (c *txnCopier) run(ctx context.Context, id string) {
	for life := 0; ctx.Err() == nil; life++ {
		session, err := kgo.NewGroupTransactSession(txnOptions(c.cluster, id, c.opts, kgo.WithContext(c.t.Context()),
			kgo.ConsumerGroup(c.name), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(200*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))...)
		if err != nil {
			c.t.Error(err)
			return
		}
		franz.CloseOnCancel(c.t.Context(), session.Client())
		if c.copy(ctx, session) == nil {
			if life%2 == 0 {
				c.commitAfterLeaving(ctx, session, id)
			} else {
				c.commitAfterTakeover(ctx, session, id)
			}
		}
		session.Close()
		c.fence(id) // aborts what the member left open
	}
}

func (c *txnCopier) fence(id string) bool {
	client := initProducer(c.t, txnOptions(c.cluster, id, c.opts))
	if client != nil {
		client.Close()
	}
	return client != nil
}

func (c *txnCopier) copy(ctx context.Context, session *kgo.GroupTransactSession) error {
	for i := range txnsPerMember {
		if err := c.begin(ctx, session); err != nil {
			return err
		}
		committed, err := session.End(ctx, i != txnsPerMember/2)
		if err != nil {
			return err
		}
		if committed {
			c.commits.Add(1)
		}
	}
	return nil
}

// begin polls and writes the output in a new transaction.
func (c *txnCopier) begin(ctx context.Context, session *kgo.GroupTransactSession) error {
	input, err := pollRecords(ctx, session)
	if err != nil {
		return err
	}
	if err := session.Begin(); err != nil {
		return err
	}
	return session.ProduceSync(ctx, c.transform(input)...).FirstErr()
}

func pollRecords(ctx context.Context, session *kgo.GroupTransactSession) ([]*kgo.Record, error) {
	for ctx.Err() == nil {
		if records := session.PollFetches(ctx).Records(); len(records) > 0 {
			return records, nil
		}
	}
	return nil, ctx.Err()
}

func (c *txnCopier) transform(input []*kgo.Record) (output []*kgo.Record) {
	for _, r := range input {
		output = append(output, &kgo.Record{Topic: c.name, Partition: r.Partition, Value: r.Value})
	}
	return output
}

func (c *txnCopier) commitAfterTakeover(ctx context.Context, session *kgo.GroupTransactSession, id string) {
	if c.begin(ctx, session) != nil || !c.fence(id) {
		return
	}
	if committed, _ := session.End(ctx, kgo.TryCommit); committed {
		c.t.Errorf("%s committed after it was fenced", id)
	}
	c.fencedByEpoch.Add(1)
}

// commitAfterLeaving processes a poll only after the member has left the group. Its
// producer epoch is valid, so only the group coordinator can prevent duplicates
// (KIP-447).
func (c *txnCopier) commitAfterLeaving(ctx context.Context, session *kgo.GroupTransactSession, id string) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group = id, c.name
	req.MemberID, req.Generation = session.Client().GroupMetadata()
	input, err := pollRecords(ctx, session)
	if err != nil || req.MemberID == "" {
		return
	}
	session.Client().LeaveGroup()
	zombie := initProducer(c.t, txnOptions(c.cluster, id, c.opts))
	if zombie == nil {
		return
	}
	defer zombie.Close()
	if zombie.BeginTransaction() != nil || zombie.ProduceSync(ctx, c.transform(input)...).FirstErr() != nil {
		return
	}
	switch err := sendOffsets(ctx, zombie, req, input); {
	case err == nil: // legal if a kill lost the request to leave; check finds any duplicate
		zombie.EndTransaction(ctx, kgo.TryCommit)
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration):
		c.fencedByGroup.Add(1)
	}
}

// sendOffsets adds the offsets after the records to the client's transaction.
func sendOffsets(ctx context.Context, client *kgo.Client, req *kmsg.TxnOffsetCommitRequest, records []*kgo.Record) error {
	topics, err := kadm.NewClient(client).ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	if req.ProducerID, req.ProducerEpoch, err = client.ProducerID(ctx); err != nil {
		return err
	}
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Group: req.Group}
	if _, err := add.RequestWith(ctx, client); err != nil {
		return err
	}
	next := map[int32]int64{}
	for _, r := range records {
		next[r.Partition] = r.Offset + 1
	}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, TopicID: topics[topic].ID}}
	for p, offset := range next {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p, Offset: offset, LeaderEpoch: -1})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
	}
	return err
}

func (c *txnCopier) String() string {
	return fmt.Sprintf("group %s: %d commits, %d zombies fenced by producer epoch, %d by the group",
		c.name, c.commits.Load(), c.fencedByEpoch.Load(), c.fencedByGroup.Load())
}

// awaitZombies waits until both kinds of fencing have occurred.
func (c *txnCopier) awaitZombies() {
	c.t.Helper()
	testcluster.Await(c.t, func() error {
		if c.fencedByEpoch.Load() == 0 || c.fencedByGroup.Load() == 0 {
			return errors.New(c.String())
		}
		return nil
	})
}

func (c *txnCopier) awaitCopied(input []testcluster.Log) {
	c.t.Helper()
	testcluster.Await(c.t, func() error { return c.compare(c.cluster.ReadCommitted(c.name), input) })
}

// check requires that the output of the stopped group equals its input.
func (c *txnCopier) check(input []testcluster.Log) {
	c.t.Helper()
	if err := c.compare(c.cluster.AwaitStable(c.name), input); err != nil {
		c.t.Error(err)
	}
	c.t.Log(c)
}

func (c *txnCopier) compare(output, input []testcluster.Log) (err error) {
	c.t.Helper()
	for p := range input {
		err = errors.Join(err, checkPrefix(c.t, fmt.Sprintf("%s/%d", c.name, p), testcluster.Values(output[p]), testcluster.Values(input[p])))
	}
	return err
}
