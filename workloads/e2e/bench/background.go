//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file has the drivers that measure how background work on one topic delays the live traffic of another.

var errBackgroundDone = errors.New("the background work is done")

// besideLiveTraffic measures the latency of a second topic, first alone and then for as long as background runs.
// background returns its throughput.
func (t *topic) besideLiveTraffic(ctx context.Context, background func() (load.Result, error)) (results.Sample, error) {
	d := t.deployment
	if len(d.topics) == 1 {
		if _, err := d.createTopic(ctx, newRow("live", "", nil)); err != nil {
			return nil, err
		}
	}
	live := d.topics[1]
	if err := errors.Join(live.setDurability(ctx, t.synced), d.suite.awaitIdle(ctx)); err != nil {
		return nil, err
	}
	alone, _, err := live.runFixedRate(ctx, t.options.rate, 3*t.options.latencyDuration)
	if err != nil {
		return nil, err
	}

	liveCtx, stopLive := context.WithCancelCause(ctx)
	defer stopLive(nil)
	var during []time.Duration
	liveRuns, liveDone := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		during, _, err = live.runFixedRateNotifying(liveCtx, t.options.rate, t.options.timeout, sync.OnceFunc(func() { close(liveRuns) }))
		liveDone <- err
	}()
	select {
	case <-liveRuns:
	case err := <-liveDone:
		return nil, err
	}
	sample, _, err := t.meter(ctx, reading, background)
	stopLive(errBackgroundDone)
	if liveErr := <-liveDone; !errors.Is(liveErr, errBackgroundDone) {
		err = cmp.Or(err, liveErr)
	}
	if err != nil {
		return nil, err
	}
	delete(sample, results.CPUSecondsPerGB) // it includes the live traffic
	sample[results.P50] = percentile(during, 50)
	sample[results.P99] = percentile(during, 99)
	sample[results.P99Alone] = percentile(alone, 99)
	return sample, nil
}

// catchUp evicts the topic from the page cache and reads it, repeatedly for four times --latency-duration. The topic
// is small, because evicting a large one can stall a virtual machine for long enough to set the live p99.
func catchUp(ctx context.Context, t *topic) (results.Sample, error) {
	return t.besideLiveTraffic(ctx, func() (load.Result, error) {
		return t.readCold(ctx, func(total load.Result) bool { return total.Elapsed >= 4*t.options.latencyDuration })
	})
}

// compaction fills the topic with twice --data-mib in which each key occurs twice, and turns compaction on. It is done
// when the files have lost a third of their size.
func compaction(ctx context.Context, t *topic) (results.Sample, error) {
	totalBytes := 2 * t.options.dataMiB << 20
	if err := t.setConfig(ctx, t.name, "segment.bytes", fmt.Sprint(max(totalBytes/16, 1<<20))); err != nil {
		return nil, err
	}
	value := make([]byte, recordBytes)
	rand.Read(value)
	var firstErr kgo.FirstErrPromise
	for i := range totalBytes / recordBytes {
		t.client.Produce(ctx, &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(i/2)), Value: value}, firstErr.Promise())
	}
	if err := firstErr.Err(); err != nil {
		return nil, err
	}
	return t.besideLiveTraffic(ctx, func() (load.Result, error) {
		start := time.Now()
		if err := t.setConfig(ctx, t.name, "cleanup.policy", "compact"); err != nil {
			return load.Result{}, err
		}
		err := retryUntilSuccess(ctx, func() error {
			stored, err := t.storedBytes(ctx)
			if err == nil && stored > totalBytes*2/3 {
				err = fmt.Errorf("%d of %d bytes are left", stored, totalBytes)
			}
			return err
		})
		return load.Result{Elapsed: time.Since(start), Bytes: totalBytes}, err
	})
}

// storedBytes returns the size of the topic's files.
func (t *topic) storedBytes(ctx context.Context) (total int64, err error) {
	files, err := t.files(ctx)
	for _, file := range files {
		if info, err := os.Stat(file); err == nil { // it may have been removed since
			total += info.Size()
		}
	}
	return total, err
}

// rebalanceRate is the default of pawl.rebalance.rate, in bytes per second.
const rebalanceRate = 32 << 20

// throttledReassignment copies at rebalanceRate, for twice --latency-duration.
func throttledReassignment(ctx context.Context, t *topic) (results.Sample, error) {
	const targetNode = 2
	throttle := kadm.AlterConfig{Name: "follower.replication.throttled.rate", Value: new(fmt.Sprint(rebalanceRate))}
	_, err := t.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{throttle}, targetNode)
	if err := errors.Join(err, t.setConfig(ctx, t.name, "follower.replication.throttled.replicas", "*")); err != nil {
		return nil, err
	}
	return t.addReplica(ctx, int64(2*t.options.latencyDuration.Seconds()*rebalanceRate))
}

// reassignment copies twice --data-mib.
func reassignment(ctx context.Context, t *topic) (results.Sample, error) {
	return t.addReplica(ctx, 2*t.options.dataMiB<<20)
}

// addReplica fills the topic on node 1, and adds a replica on node 2.
func (t *topic) addReplica(ctx context.Context, totalBytes int64) (results.Sample, error) {
	if err := t.reassign(ctx, 1); err != nil {
		return nil, err
	}
	if err := errors.Join(t.setConfig(ctx, t.name, "min.insync.replicas", "1"), t.writeUnmeasured(ctx, bulkLoad, totalBytes)); err != nil {
		return nil, err
	}
	return t.besideLiveTraffic(ctx, func() (load.Result, error) {
		start := time.Now()
		err := t.reassign(ctx, 1, 2)
		return load.Result{Elapsed: time.Since(start), Bytes: totalBytes}, err
	})
}

// reassign gives every partition the same replicas, and waits until it has them.
func (t *topic) reassign(ctx context.Context, replicas ...int32) error {
	var request kadm.AlterPartitionAssignmentsReq
	var partitions kadm.TopicsSet
	for p := range int32(t.partitions) {
		request.Assign(t.name, p, replicas)
		partitions.Add(t.name, p)
	}
	responses, err := t.admin.AlterPartitionAssignments(ctx, request)
	if err := cmp.Or(err, responses.Error()); err != nil {
		return err
	}
	return retryUntilSuccess(ctx, func() error {
		running, err := t.admin.ListPartitionReassignments(ctx, partitions)
		if err == nil && len(running[t.name]) > 0 {
			err = fmt.Errorf("%d partitions are still being reassigned", len(running[t.name]))
		}
		if err == nil {
			_, err = t.endOffsets(ctx) // the leaders are in place
		}
		return err
	})
}
