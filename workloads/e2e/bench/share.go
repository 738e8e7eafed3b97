//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

const shareConsumers = 10

// shareGroup measures how fast the members of a new share group accept all records of a topic. The time runs
// from when all have their partitions until the last acknowledgement is confirmed.
func shareGroup(ctx context.Context, t *topic) (results.Sample, error) {
	group := rand.Text()
	// The cluster's first share group creates __share_group_state, so retry until that topic is ready. Then make it
	// sync its writes only if the measured topic does.
	if err := retryUntilSuccess(ctx, func() error { return t.createShareGroup(ctx, group) }); err != nil {
		return nil, err
	}
	if err := t.applyDurability(ctx, "__share_group_state"); err != nil {
		return nil, err
	}
	clients := make([]*kgo.Client, shareConsumers)
	for i := range clients {
		// The client sends acknowledgements only after the fetch in flight has returned. A short wait keeps an empty
		// fetch at the end of the topic from delaying the last ones.
		client, err := t.newClient(kgo.ShareGroup(group), kgo.FetchMaxWait(10*time.Millisecond))
		if err != nil {
			return nil, err
		}
		defer client.Close()
		client.PauseFetchTopics(t.name) // join now, but fetch only once the measurement begins
		client.AddConsumeTopics(t.name)
		clients[i] = client
	}
	if err := retryUntilSuccess(ctx, func() error { return t.checkAssigned(ctx, group) }); err != nil {
		return nil, err
	}

	// The first consumer to see that all records are accepted, or to fail, interrupts the polls of the others.
	pollCtx, stopPolling := context.WithCancel(ctx)
	defer stopPolling()
	var accepted atomic.Int64
	consume := func(i int) (result load.Result, err error) {
		defer stopPolling()
		clients[i].ResumeFetchTopics(t.name)
		for accepted.Load() < t.ackedRecords && pollCtx.Err() == nil {
			fetches := clients[i].PollFetches(pollCtx)
			// Ignore retriable errors, as from a coordinator that is still loading. The client rejoins by itself.
			if err := fetches.Err(); err != nil && pollCtx.Err() == nil && !kerr.IsRetriable(err) {
				return result, err
			}
			for record := range fetches.RecordsAll() {
				result.Records++
				result.Bytes += int64(len(record.Value))
			}
			clients[i].MarkAcks(kgo.AckAccept)
			accepted.Add(int64(fetches.NumRecords()))
		}
		return result, clients[i].FlushAcks(ctx)
	}
	sample, result, err := t.meter(ctx, reading, func() (load.Result, error) { return runConcurrently(shareConsumers, consume) })
	if err != nil {
		return nil, err
	}
	if result.Records != t.ackedRecords {
		return nil, fmt.Errorf("%d records were delivered, but the topic has %d", result.Records, t.ackedRecords)
	}
	return sample, t.checkNoShareLag(ctx, group)
}

// createShareGroup creates a share group at the start of the topic.
func (t *topic) createShareGroup(ctx context.Context, group string) error {
	var starts kadm.Offsets
	for p := range int32(t.partitions) {
		starts.AddOffset(t.name, p, 0, -1)
	}
	altered, err := t.admin.AlterShareGroupOffsets(ctx, group, starts)
	return cmp.Or(err, altered.Error())
}

// checkAssigned returns nil if every consumer has received its final assignment.
func (t *topic) checkAssigned(ctx context.Context, group string) error {
	groups, err := t.admin.DescribeShareGroups(ctx, group)
	assigned := 0
	for _, m := range groups[group].Members {
		if m.MemberEpoch == groups[group].GroupEpoch && len(m.Assignment) > 0 {
			assigned++
		}
	}
	if err == nil && assigned < shareConsumers {
		err = fmt.Errorf("%d of %d share consumers have their partitions", assigned, shareConsumers)
	}
	return err
}

// checkNoShareLag returns nil if the share coordinator has stored an acknowledgement of every record.
func (t *topic) checkNoShareLag(ctx context.Context, group string) error {
	groups, err := t.admin.DescribeShareGroupOffsets(ctx, group)
	if err := cmp.Or(err, groups.Error(), groups[group].Offsets.Error()); err != nil {
		return err
	}
	for p := range int32(t.partitions) {
		if o, ok := groups[group].Offsets.Lookup(t.name, p); !ok || o.Lag != 0 {
			return fmt.Errorf("partition %d: all records were accepted, but the share group's state is %+v", p, o)
		}
	}
	return nil
}
