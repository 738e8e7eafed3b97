package drill

// This file has the blocking requests of the operator and of the clients.

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/kclient"
	"github.com/pawlbroker/pawl/sim/internal/checker/lastcopy"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	requestTimeout = 2 * time.Second
	retryFor       = time.Second
	// anyNode stands in place of a topic whose leader gets a request.
	anyNode = ""
)

// Request implements kclient.Transport.
func (s *site) Request(node int32, req kmsg.Request) (resp kmsg.Response, err error) {
	for _, m := range s.Machines {
		if node == kclient.AnyNode && m.Serving() {
			node = int32(m.NodeID())
		}
	}
	done := false
	err = kafka.ErrNoResponse
	s.conns.SendWithTopicIDs(max(int(node)-1, 0), req, func(r kmsg.Response, e error) { resp, err, done = r, e, true })
	s.RunUntil(4*requestTimeout, func() bool { return done })
	return resp, err
}

func (s *site) sendOnce(topic string, req kmsg.Request) (kmsg.Response, error) {
	node := int32(kclient.AnyNode)
	if p := s.partition(topic); p != nil && p.Leader > 0 {
		node = int32(p.Leader)
	} else if topic != anyNode {
		return nil, kerr.LeaderNotAvailable
	}
	resp, err := s.Request(node, req)
	if err != nil {
		return nil, err
	}
	if codes := kafka.ErrorCodes(resp); len(codes) > 0 {
		return nil, kerr.ErrorForCode(codes[0])
	}
	return resp, nil
}

func (s *site) retry(attempt func() error) error {
	for deadline := s.Kernel.Now().Add(retryFor); ; s.RunFor(retryFor / 10) {
		if err := attempt(); err == nil || s.Ended() || s.Kernel.Now() > deadline {
			return err
		}
	}
}

// send sends a request to a topic's leader, and retries it for a while. An error code counts as an error.
func (s *site) send(topic string, req kmsg.Request) (resp kmsg.Response, err error) {
	err = s.retry(func() error {
		resp, err = s.sendOnce(topic, req)
		return err
	})
	return resp, err
}

// command sends a request that must succeed.
func (s *site) command(topic string, req kmsg.Request) {
	var err error
	for range startLimit / retryFor {
		if _, err = s.send(topic, req); err == nil || errors.Is(err, kerr.ElectionNotNeeded) || errors.Is(err, kerr.TopicAlreadyExists) {
			return
		}
	}
	s.Check.Violate(checkAdvice, "%s fails: %v", kmsg.NameForKey(req.Key()), err)
}

func (s *site) configure(topic string, configs map[string]string) {
	s.command(anyNode, keyed.Topic{Name: topic}.AlterConfigsRequest(configs))
}

// expire lowers a topic's retention below the age of its records.
func (s *site) expire(topic string) {
	s.configure(topic, map[string]string{"retention.ms": "1", "local.retention.ms": "-2"})
}

// consume reads a topic from its start to its high watermark, or to the first error.
func (s *site) consume(name string) (lastcopy.Copies, error) {
	return s.consumeBelow(name, math.MaxInt64)
}

func (s *site) consumeBelow(name string, limit record.Offset) (lastcopy.Copies, error) {
	const earliest = -2
	t, served := keyed.Topic{Name: name}, lastcopy.Copies{}
	if s.partition(name) == nil { // the metadata has lost the topic
		return served, nil
	}
	resp, err := s.send(name, kafka.ListOffsetsRequest(t.Partition(), earliest, -1))
	if err != nil {
		return served, err
	}
	next := record.Offset(resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset)
	for end := next + 1; next < min(end, limit); {
		req := t.FetchRequest(next, 1<<20).(*kmsg.FetchRequest)
		req.MinBytes, req.MaxWaitMillis = 1, 50
		err := s.retry(func() error {
			resp, err := s.sendOnce(name, req)
			if err != nil {
				return err
			}
			got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
			if end = record.Offset(got.HighWatermark); next < end && len(got.RecordBatches) == 0 {
				return errors.New("no records")
			}
			for rest := got.RecordBatches; len(rest) > 0; {
				var b record.Batch
				if b, rest, err = record.Cut(rest); err != nil {
					return err
				}
				if b.BaseOffset() < limit {
					served.Scan(name, b)
				}
				next = b.NextOffset()
			}
			return nil
		})
		if err != nil {
			return served, fmt.Errorf("offset %d: %w", next, err)
		}
	}
	return served, nil
}
