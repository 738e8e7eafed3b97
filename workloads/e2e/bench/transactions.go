//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// txnLoad is a transactional workload. Each transaction writes one record to every partition, and then
// continues to write until commitInterval has passed.
type txnLoad struct {
	producers      int
	recordBytes    int
	commitInterval time.Duration
}

var (
	smallTransactions = txnLoad{producers: 16, recordBytes: smallRecordBytes}.drive
	bulkTransactions  = txnLoad{producers: 1, recordBytes: recordBytes, commitInterval: 100 * time.Millisecond}.drive
)

// drive measures the workload, and checks that all committed records can be read.
func (l txnLoad) drive(ctx context.Context, t *topic) (results.Sample, error) {
	clients := make([]*kgo.Client, l.producers)
	for i := range clients {
		client, err := t.newClient(kgo.TransactionalID(fmt.Sprintf("%s-%d", t.name, i)), kgo.WithContext(ctx),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(bufferedRecords))
		if err != nil {
			return nil, err
		}
		defer client.Close()
		clients[i] = client
	}
	runFor := func(duration time.Duration) (load.Result, error) {
		return runConcurrently(l.producers, func(i int) (load.Result, error) { return l.runTransactions(ctx, clients[i], t.partitions, duration) })
	}
	// The first transactions create the transaction log and the producer ids.
	first, err := runFor(0)
	if err != nil {
		return nil, err
	}
	// Make the transaction log sync its writes exactly if the measured topic does.
	if err := t.applyDurability(ctx, "__transaction_state"); err != nil {
		return nil, err
	}
	if err := t.deployment.suite.awaitIdle(ctx); err != nil {
		return nil, err
	}
	sample, result, err := t.meter(ctx, writing, func() (load.Result, error) { return runFor(t.options.duration) })
	if err != nil {
		return nil, err
	}
	sample[results.TransactionsPerSecond] = result.RequestsPerSecond()
	t.ackedRecords += first.Records + result.Records
	return sample, t.verifyCommitted(ctx)
}

// runTransactions commits at least one transaction. The result's Requests counts the commits.
func (l txnLoad) runTransactions(ctx context.Context, client *kgo.Client, partitions int, duration time.Duration) (r load.Result, err error) {
	value := make([]byte, l.recordBytes)
	rand.Read(value)
	end := time.Now().Add(duration)
	for ; r.Requests == 0 || time.Now().Before(end); r.Requests++ {
		if err := client.BeginTransaction(); err != nil {
			return r, err
		}
		promise := kgo.AbortingFirstErrPromise(client)
		commitAt := time.Now().Add(min(l.commitInterval, duration))
		for i := 0; i < partitions || time.Now().Before(commitAt); i++ {
			client.Produce(ctx, &kgo.Record{Partition: int32(i % partitions), Value: value}, promise.Promise())
			r.Records++
			r.Bytes += int64(len(value))
		}
		if err := cmp.Or(client.Flush(ctx), promise.Err()); err != nil {
			return r, err
		}
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return r, err
		}
	}
	return r, nil
}

// verifyCommitted checks that a read_committed consumer gets all records.
func (t *topic) verifyCommitted(ctx context.Context) error {
	consumer, err := t.newClient(kgo.ConsumeTopics(t.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(10*time.Millisecond))
	if err != nil {
		return err
	}
	defer consumer.Close()
	var read int64
	for read < t.ackedRecords && err == nil {
		fetches := consumer.PollFetches(ctx)
		read += int64(fetches.NumRecords())
		err = fetches.Err()
	}
	if read != t.ackedRecords {
		return fmt.Errorf("%d records were committed, but %d were read (last error: %v)", t.ackedRecords, read, err)
	}
	return nil
}
