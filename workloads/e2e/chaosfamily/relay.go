package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	relayCommand = "relay"
	poisonValue  = `{"id":700}`
	handlerEnded = "the handler has ended"
	// recordTime is how long the relay works on one record.
	recordTime = 2 * time.Millisecond
	// schemaRetryTime is how long the relay tries to read a schema for one record, as Confluent's deserializers do.
	schemaRetryTime = 3 * time.Second
)

var (
	errPoison = errors.New("cannot parse a record")
	errCommit = errors.New("commit failed")
)

func (p program) isTransactional() bool { return p.Kind == exactlyOnce || p.Kind == duplication }

// relay copies the topic input to the topic output, or to a database.
type relay struct {
	program
	client  *kgo.Client
	session *kgo.GroupTransactSession // only for exactlyOnce

	hasSchema   bool
	workers     sync.WaitGroup
	sendErr     atomic.Pointer[error]
	uncommitted []*kgo.Record
	began       time.Time // when the first of uncommitted was taken up
}

// runRelay runs the program that switches describes in JSON, until an error.
func runRelay(switches string) (err error) {
	r := &relay{}
	if err := json.Unmarshal([]byte(switches), &r.program); err != nil {
		return err
	}
	if r.Kind != exactlyOnce {
		r.client, err = kgo.NewClient(r.options()...)
	} else if r.session, err = kgo.NewGroupTransactSession(r.options()...); err == nil {
		r.client = r.session.Client()
	}
	if err != nil {
		return err
	}
	ctx := context.Background()
	for err == nil {
		err = r.process(ctx, r.nextBatch(ctx))
		if errors.Is(err, errCommit) && r.StaysInGroup && r.Kind != deadConsumer {
			log.Print(err)
			err = nil
		}
	}
	// A handler that commits by itself ends at a failed commit, and any other at a failed send.
	handlerEnds := r.Kind == deadConsumer && (errors.Is(err, errCommit) || r.CommitInterval > 0)
	if handlerEnds {
		log.Print(handlerEnded, ": ", err)
	}
	if !r.StaysInGroup {
		r.client.Close()
	}
	if handlerEnds {
		time.Sleep(maxRunTime)
	}
	return err
}

func (r *relay) options() []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("relay"), kgo.ConsumeTopics("input"), kgo.DefaultProduceTopic("output"), kgo.ProducerLinger(0)}
	switch {
	case r.isTransactional():
		opts = append(opts, kgo.TransactionalID("relay-"+os.Getenv("CHAOS_INSTANCE")))
	case r.CommitInterval > 0:
		opts = append(opts, kgo.AutoCommitMarks(), kgo.AutoCommitInterval(r.CommitInterval))
	default:
		opts = append(opts, kgo.DisableAutoCommit())
	}
	if r.Kind.isSink() && r.Kind != abortedRead {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if r.Kind == reorderRetry {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5))
	}
	return opts
}

// nextBatch returns no records if none has arrived for a second.
func (r *relay) nextBatch(ctx context.Context) (batch []*kgo.Record) {
	wait, maxRecords := time.Second, 0
	switch r.Batching {
	case oneRecord:
		maxRecords = 1
	case tenSeconds:
		wait = 10 * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for ctx.Err() == nil && (len(batch) == 0 || r.Batching == tenSeconds) {
		batch = append(batch, r.client.PollRecords(ctx, maxRecords).Records()...)
	}
	return batch
}

func (r *relay) process(ctx context.Context, batch []*kgo.Record) error {
	if len(r.uncommitted) == 0 && len(batch) > 0 {
		r.began = time.Now()
		if r.isTransactional() {
			if err := r.client.BeginTransaction(); err != nil {
				return err
			}
		}
	}
	for _, record := range batch {
		if err := r.handle(ctx, record); err != nil {
			return err
		}
		r.uncommitted = append(r.uncommitted, record)
	}
	if len(r.uncommitted) == 0 || !r.isCommitDue() {
		return nil
	}
	r.workers.Wait()
	if r.Kind != loss {
		r.client.Flush(ctx) // it fails only if ctx ends
	}
	if err := r.sendErr.Load(); err != nil {
		return *err
	}
	return r.commit(ctx)
}

func (r *relay) handle(ctx context.Context, record *kgo.Record) error {
	if err := r.sendErr.Load(); err != nil {
		return *err
	}
	if r.Kind == poisonMessage && string(record.Value) == poisonValue {
		return fmt.Errorf("%w at %s/%d@%d", errPoison, record.Topic, record.Partition, record.Offset)
	}
	if err := r.readSchema(); err != nil && r.Kind == skippedRecord {
		log.Print("skipping a record: ", err)
		return nil
	} else if err != nil {
		return err
	}
	if r.Kind.isSink() {
		err := insert(record)
		if err != nil && r.Kind == failedInsert {
			log.Print(err)
			return nil
		}
		return err
	}
	send := func() {
		r.client.Produce(ctx, &kgo.Record{Key: record.Key, Value: record.Value}, func(_ *kgo.Record, err error) {
			if err != nil {
				r.sendErr.CompareAndSwap(nil, &err)
			}
		})
	}
	if r.Kind == reorderPool {
		r.workers.Go(func() {
			time.Sleep(rand.N(recordTime))
			send()
		})
		return nil
	}
	time.Sleep(recordTime)
	send()
	return nil
}

// insert stands for a database, which is a file that --break moves away.
func insert(record *kgo.Record) error {
	time.Sleep(recordTime)
	table, err := os.OpenFile(os.Getenv("CHAOS_DIR")+"/table", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return fmt.Errorf("insert: %w", err)
	}
	_, err = fmt.Fprintf(table, "%s\n", record.Value)
	return errors.Join(err, table.Close())
}

// readSchema stands for a deserializer with a cache. Only two kinds of program use the registry.
func (r *relay) readSchema() error {
	if r.hasSchema || r.Kind != skippedRecord && r.Kind != atLeastOnce {
		return nil
	}
	for start := time.Now(); time.Since(start) < schemaRetryTime; time.Sleep(time.Second) {
		if response, err := http.Get(os.Getenv("SCHEMA_REGISTRY_URL") + "/subjects"); err == nil {
			response.Body.Close()
			if r.hasSchema = response.StatusCode == http.StatusOK; r.hasSchema {
				return nil
			}
		}
	}
	return errors.New("the schema registry is unavailable")
}

func (r *relay) isCommitDue() bool {
	switch {
	case r.CommitInterval == 0:
		return true
	case r.isTransactional():
		return time.Since(r.began) >= r.CommitInterval
	}
	return r.Batching != oneRecord || r.client.BufferedFetchRecords() == 0 // it stores offsets for the automatic commit
}

func (r *relay) commit(ctx context.Context) error {
	records := r.uncommitted
	r.uncommitted = nil
	switch {
	case r.Kind == exactlyOnce:
		_, err := r.session.End(ctx, kgo.TryCommit) // it aborts and rewinds after a rebalance
		return err
	case r.Kind == duplication:
		if err := r.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return err
		}
	case r.CommitInterval > 0:
		r.client.MarkCommitRecords(records...)
		return nil
	}
	if err := r.client.CommitRecords(ctx, records...); err != nil {
		return fmt.Errorf("%w: %w", errCommit, err)
	}
	return nil
}
