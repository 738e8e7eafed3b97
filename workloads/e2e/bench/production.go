//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/cluster"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

const (
	productionProducers, productionGroups = 50, 3
	// These are the defaults of Java's clients.
	javaLinger, javaBatchBytes, javaFetchWait = 5 * time.Millisecond, 16 << 10, 500 * time.Millisecond
	javaPollRecords                           = 500

	productionRatePercent = 200 // of --rate

	scrapeInterval = 10 * time.Second
	maxWarmUpRound = time.Minute

	applicationUser, password = "application", "bench-password"
)

// productionRow returns a row that combines replication, security, compression, consumer groups and monitoring.
// Its producers take turns to send a burst of records.
func productionRow(name string, ratePercent, burst int) row {
	r := newRow(name, fmt.Sprintf("TLS, SCRAM, ACLs, 100 partitions and 3 groups; 50 producers send keyed 1 KiB records with LZ4, %d at a time", burst),
		func(ctx context.Context, t *topic) (results.Sample, error) {
			return t.measureProduction(ctx, max(t.options.rate*ratePercent/100, 1), burst)
		}, slow, warmsUp, noThroughput, partitions(100))
	r.Nodes, r.secured, r.fill, r.ratePercent = 3, true, grantAccess, ratePercent
	return r
}

// grantAccess creates the users, and the ACLs that the application needs for a topic.
func grantAccess(ctx context.Context, t *topic) error {
	var users []kadm.UpsertSCRAM
	for _, name := range []string{applicationUser, cluster.SuperUser} {
		users = append(users, kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password})
	}
	acls, err := t.admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:"+applicationUser).Topics(t.name).Groups(t.name).
		ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead, kadm.OpWrite))
	for _, acl := range acls {
		err = cmp.Or(err, acl.Err)
	}
	altered, alterErr := t.admin.AlterUserSCRAMs(ctx, nil, users)
	if err := errors.Join(err, alterErr, altered.Error()); err != nil {
		return err
	}
	// Listing the offsets involves every node.
	return retryUntilSuccess(ctx, func() error {
		client, err := t.newApplicationClient()
		if err != nil {
			return err
		}
		defer client.Close()
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, t.name)
		return cmp.Or(err, ends.Error())
	})
}

func (t *topic) newApplicationClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return t.newClient(append(opts, kgo.SeedBrokers(t.deployment.Nodes[0].TLSAddr), kgo.DialTLSConfig(t.deployment.suite.clientTLS),
		kgo.SASL(scram.Auth{User: applicationUser, Pass: password}.AsSha512Mechanism()))...)
}

// application has the clients of a production row.
type application struct {
	producers, consumers []*kgo.Client // each consumer is a group
	values               [][]byte
}

func (t *topic) measureProduction(ctx context.Context, rate, burst int) (results.Sample, error) {
	a := &application{values: compressibleValues()}
	defer a.close()
	if err := a.connect(t); err != nil {
		return nil, err
	}
	// These records complete the logins, and the groups' assignments.
	_, first, err := a.run(ctx, productionProducers*20, 20, time.Second)
	if err != nil {
		return nil, err
	}
	t.ackedRecords += first.Records
	if t.options.steady {
		if err := t.reachSteadyState(ctx, a); err != nil {
			return nil, fmt.Errorf("wait for retention: %w", err)
		}
		// The disk traffic of this round must not include the write-back of that load.
		if err := t.deployment.suite.awaitIdle(ctx); err != nil {
			return nil, err
		}
	}
	duration := t.options.rateDuration
	if t.measureOptions.isWarmUp {
		duration = min(duration, maxWarmUpRound)
	}
	var thirds results.Sample
	sample, err := t.meterLatency(ctx, func() ([]time.Duration, load.Result, error) {
		var observers sync.WaitGroup
		var scrapeErr, thirdsErr error
		scrapeCtx, stopScraping := context.WithCancel(ctx)
		observers.Go(func() { scrapeErr = t.deployment.scrape(scrapeCtx) })
		if t.options.steady && !t.measureOptions.isWarmUp {
			observers.Go(func() { thirds, thirdsErr = t.meterThirds(ctx, rate) })
		}
		latencies, result, err := a.run(ctx, rate, burst, duration)
		stopScraping()
		observers.Wait()
		return latencies, result, errors.Join(err, scrapeErr, thirdsErr)
	})
	if err != nil {
		return nil, err
	}
	maps.Copy(sample, thirds)
	return sample, nil
}

func (a *application) connect(t *topic) error {
	for range productionProducers {
		producer, err := t.newApplicationClient(
			kgo.ProducerLinger(javaLinger), kgo.ProducerBatchMaxBytes(javaBatchBytes), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
		if err != nil {
			return err
		}
		a.producers = append(a.producers, producer)
	}
	for i := range productionGroups {
		const afterFirstRecord = 1 // see createTopic; later rounds resume at the committed offsets
		consumer, err := t.newApplicationClient(kgo.ConsumerGroup(fmt.Sprint(t.name, "-", i)), kgo.ConsumeTopics(t.name),
			kgo.ConsumeResetOffset(kgo.NewOffset().At(afterFirstRecord)), kgo.FetchMaxWait(javaFetchWait))
		if err != nil {
			return err
		}
		a.consumers = append(a.consumers, consumer)
	}
	return nil
}

func (a *application) close() {
	var closed sync.WaitGroup
	for _, client := range slices.Concat(a.producers, a.consumers) {
		closed.Go(client.Close)
	}
	closed.Wait()
}

// run is runFixedRate for an application. It returns the latencies of all groups.
func (a *application) run(ctx context.Context, rate, burst int, duration time.Duration) ([]time.Duration, load.Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	cancelOnError := func(err error) {
		if err != nil {
			cancel(err)
		}
	}
	sched := schedule{time.Now(), rate, burst}
	total := max(sched.recordsIn(duration), 1)
	value := func(record int) []byte { return a.values[record%len(a.values)] }
	latencies := make([][]time.Duration, len(a.consumers))
	var consumed sync.WaitGroup
	for i, consumer := range a.consumers {
		consumed.Go(func() {
			cancelOnError(sched.receive(ctx, consumer, total, value, func(_ int, latency time.Duration) {
				latencies[i] = append(latencies[i], latency)
			}))
			cancelOnError(consumer.CommitUncommittedOffsets(ctx))
		})
	}
	sched.send(ctx, total, func(i int) {
		record := &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(i)), Value: value(i)}
		a.producers[i/burst%len(a.producers)].Produce(ctx, record, func(_ *kgo.Record, err error) { cancelOnError(err) })
	})
	consumed.Wait()
	for _, producer := range a.producers {
		cancelOnError(producer.Flush(ctx))
	}
	result := load.Result{Elapsed: time.Since(sched.start), Records: int64(total), Bytes: int64(total) * recordBytes}
	return slices.Sorted(slices.Values(slices.Concat(latencies...))), result, context.Cause(ctx)
}

// compressibleValues returns texts that resemble JSON, each of which LZ4 shrinks to about half.
func compressibleValues() [][]byte {
	random := rand.New(rand.NewPCG(1, 1))
	values := make([][]byte, 1009)
	for i := range values {
		var text bytes.Buffer
		for text.Len() < recordBytes {
			fmt.Fprintf(&text, `{"product":"%016x","quantity":%d,"price":%d},`, random.Uint64(), random.IntN(10), random.IntN(10000))
		}
		values[i] = text.Bytes()[:recordBytes]
	}
	return values
}

// scrape reads the metrics of pawl's nodes until ctx ends. Kafka would need an exporter, and is spared that cost.
func (d *deployment) scrape(ctx context.Context) error {
	for i := 0; d.system != results.Kafka && ctx.Err() == nil; i++ {
		if _, err := d.get(ctx, d.Nodes[i%d.nodes], "/metrics"); err != nil && ctx.Err() == nil {
			return err
		}
		franz.Sleep(ctx, scrapeInterval/time.Duration(d.nodes))
	}
	return nil
}
