package maelstrom

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/maelstrom/internal/protocol"
	"github.com/pawlbroker/pawl/storage/record"
)

// Limits of one fetch, in bytes. Further fetches read the rest.
const (
	fetchBytes          = 32 << 20
	fetchPartitionBytes = 1 << 20
)

// topicRead is the progress of a poll in one topic.
type topicRead struct {
	from    int64 // the offset that the client requested
	next    int64 // the offset of the next fetch
	end     int64 // the high watermark of the first response, or -1 before it
	entries []protocol.Entry
}

// read returns the records of partition 0 of each topic, from an offset up to a high
// watermark that is no older than the call. It fetches from the current leaders until
// everything is read or ctx ends. An error matches errUnavailable or errRejected.
func (s *service) read(ctx context.Context, from map[string]int64) (map[string][]protocol.Entry, error) {
	unread := map[string]*topicRead{}
	for topic, offset := range from {
		unread[topic] = &topicRead{from: offset, next: offset, end: -1}
	}
	found := map[string][]protocol.Entry{}
	var lastErr error
	for len(unread) > 0 {
		progress, err := s.fetchRound(ctx, unread, found)
		if lastErr == nil || ctx.Err() == nil { // an earlier error says more than the timeout
			lastErr = err
		}
		if !progress && !backOff(ctx) {
			return nil, lastErr
		}
	}
	return found, nil
}

// fetchRound sends one fetch to each leader of an unread topic, and moves the completed
// topics to found. If it made no progress, err is the reason.
func (s *service) fetchRound(ctx context.Context, unread map[string]*topicRead, found map[string][]protocol.Entry) (progress bool, err error) {
	leaders, err := s.findLeaders(ctx, slices.Sorted(maps.Keys(unread)))
	if err != nil {
		return false, err
	}
	topicsByLeader := map[metadata.NodeID][]string{}
	for topic, leader := range leaders {
		topicsByLeader[leader] = append(topicsByLeader[leader], topic)
	}
	// This is the reason for a lack of progress unless a fetch reports another. The caller
	// disregards err if there was progress.
	err = fmt.Errorf("%w: %d topics have no leader", errUnavailable, len(unread)-len(leaders))
	var fetches sync.WaitGroup
	var mu sync.Mutex // guards progress, completed and err; the fetches share no topics
	var completed []string
	for leader, topics := range topicsByLeader {
		slices.Sort(topics)
		fetches.Go(func() {
			advanced, done, fetchErr := s.fetch(ctx, leader, topics, unread)
			mu.Lock()
			defer mu.Unlock()
			progress = progress || advanced
			completed = append(completed, done...)
			if fetchErr != nil {
				err = fetchErr
			}
		})
	}
	fetches.Wait()
	for _, topic := range completed {
		found[topic] = unread[topic].entries
		delete(unread, topic)
	}
	return progress || len(completed) > 0, err
}

// fetch sends one Fetch for topics to their leader. It returns whether any topic advanced,
// and those that are complete. err is that of the last topic that failed, and matches
// errUnavailable.
func (s *service) fetch(ctx context.Context, leader metadata.NodeID, topics []string, unread map[string]*topicRead) (advanced bool, done []string, err error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 0, 0, fetchBytes
	req.SessionEpoch = -1 // no session
	for _, topic := range topics {
		p := kmsg.NewFetchRequestTopicPartition()
		p.FetchOffset, p.PartitionMaxBytes = unread[topic].next, fetchPartitionBytes
		t := kmsg.NewFetchRequestTopic()
		t.Topic, t.Partitions = topic, []kmsg.FetchRequestTopicPartition{p}
		req.Topics = append(req.Topics, t)
	}
	resp, err := sendRequest[*kmsg.FetchResponse](ctx, s, leader, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return false, nil, fmt.Errorf("%w: fetch: %v", errUnavailable, err)
	}
	for _, t := range resp.Topics {
		if !slices.Contains(topics, t.Topic) || len(t.Partitions) != 1 {
			return false, nil, fmt.Errorf("%w: unexpected fetch response for topic %q", errUnavailable, t.Topic)
		}
		topicAdvanced, topicDone, topicErr := unread[t.Topic].addResponse(t.Partitions[0])
		advanced = advanced || topicAdvanced
		if topicDone {
			done = append(done, t.Topic)
		}
		if topicErr != nil {
			err = fmt.Errorf("topic %s on node %d: %w", t.Topic, leader, topicErr)
		}
	}
	return advanced, done, err
}

// addResponse adds the records of a fetch response. done means that the topic has been read
// to its end. An error matches errUnavailable.
func (r *topicRead) addResponse(p kmsg.FetchResponseTopicPartition) (advanced, done bool, err error) {
	err = kerr.ErrorForCode(p.ErrorCode)
	if err == kerr.OffsetOutOfRange {
		return false, true, nil // there is nothing at or after the offset
	}
	if err != nil {
		return false, false, fmt.Errorf("%w: %w", errUnavailable, err)
	}
	// Only the first high watermark is the goal, so that concurrent sends cannot prolong the poll.
	if r.end < 0 {
		r.end = p.HighWatermark
	}
	before := r.next
	for rest := p.RecordBatches; len(rest) > 0; {
		var b record.Batch
		b, rest, err = record.Cut(rest)
		if err != nil {
			return false, false, fmt.Errorf("%w: %w", errUnavailable, err)
		}
		if err := r.addBatch(b); err != nil {
			return false, false, fmt.Errorf("%w: %w", errUnavailable, err)
		}
	}
	return r.next > before, r.next >= r.end, nil
}

// addBatch advances next past a batch and collects its records. It skips control batches, and
// records below the requested offset, which the first batch may have.
func (r *topicRead) addBatch(b record.Batch) error {
	r.next = max(r.next, int64(b.NextOffset()))
	if b.Control() {
		return nil
	}
	return record.Walk(b.Payload(), b.Count(), func(rec record.Record) error {
		offset := int64(b.BaseOffset()) + int64(rec.OffsetDelta)
		if offset >= r.from {
			r.entries = append(r.entries, protocol.Entry{Offset: offset, Msg: rec.Value})
		}
		return nil
	})
}
