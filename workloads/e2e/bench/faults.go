//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

// This file has the drivers that stall or kill one of three nodes, the victim.

// stallTime is how long a stalling victim is stopped, and how long it then runs.
const stallTime = 100 * time.Millisecond

// chooseVictim returns the id of a node that is neither the active controller nor the clients' seed, node 1.
func (t *topic) chooseVictim(ctx context.Context) (victim int32, err error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	err = retryUntilSuccess(ctx, func() error {
		resp, err := req.RequestWith(ctx, t.client)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(err, errors.New("the quorum is not described"))
		}
		quorum := resp.Topics[0].Partitions[0]
		if victim = 3; quorum.LeaderID == victim {
			victim = 2
		}
		return kerr.ErrorForCode(quorum.ErrorCode)
	})
	return victim, err
}

// createWithVictimFollowing creates the topic so that the other two nodes lead its partitions.
func (t *topic) createWithVictimFollowing(ctx context.Context) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: t.name, NumPartitions: -1, ReplicationFactor: -1}
	others := []int32{1, 5 - t.victim}
	for p := range int32(t.partitions) {
		replicas := []int32{others[p%2], others[1-p%2], t.victim}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, t.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// whileStalling returns a driver that runs drive while the victim is stopped for half of the time.
func whileStalling(drive driver) driver {
	return func(ctx context.Context, t *topic) (results.Sample, error) {
		victim := t.deployment.Nodes[t.victim-1]
		stalling, stop := context.WithCancel(ctx)
		stallErr := make(chan error)
		go func() {
			var err error
			for err == nil && franz.Sleep(stalling, stallTime) == nil {
				err = victim.Signal(syscall.SIGSTOP)
				franz.Sleep(stalling, stallTime) // ends early with the measurement
				err = errors.Join(err, victim.Signal(syscall.SIGCONT))
			}
			stallErr <- err
		}()
		s, err := drive(ctx, t)
		stop()
		return s, errors.Join(err, <-stallErr)
	}
}

// killVictim measures the time from kill -9 of the victim until up to 64 partitions, spread over the topic, have each
// acknowledged a record. It then brings the victim back.
func killVictim(ctx context.Context, t *topic) (results.Sample, error) {
	probe := func() error {
		var records []*kgo.Record
		for p := t.partitions - 1; p >= 0; p -= (t.partitions + 63) / 64 {
			records = append(records, &kgo.Record{Partition: int32(p)})
		}
		t.ackedRecords += int64(len(records))
		return t.client.ProduceSync(ctx, records...).FirstErr()
	}
	if err := probe(); err != nil { // finds the leaders
		return nil, err
	}
	victim := t.deployment.Nodes[t.victim-1]
	start := time.Now()
	victim.Kill()
	probeErr := probe()
	took := time.Since(start)
	if err := errors.Join(probeErr, victim.Start()); err != nil {
		return nil, err
	}
	if err := retryUntilSuccess(ctx, func() error { return t.restoreLeaders(ctx) }); err != nil {
		return nil, err
	}
	return results.Sample{results.WritePause: milliseconds(took)}, retryUntilSuccess(ctx, func() error { return t.verifyAcknowledged(ctx, 0) })
}

// restoreLeaders fails until every replica is in sync and the preferred ones lead, for which it asks.
func (t *topic) restoreLeaders(ctx context.Context) error {
	if err := cmp.Or(franz.Sleep(ctx, 200*time.Millisecond), t.deployment.awaitReady(ctx)); err != nil {
		return err
	}
	topics, err := t.admin.ListTopics(ctx, t.name)
	if err = cmp.Or(err, topics.Error()); err != nil {
		return err
	}
	var displaced kadm.TopicsSet
	for _, p := range topics[t.name].Partitions {
		if len(p.ISR) < len(p.Replicas) {
			return fmt.Errorf("partition %d has the ISR %v", p.Partition, p.ISR)
		} else if p.Leader != p.Replicas[0] {
			displaced.Add(t.name, p.Partition)
		}
	}
	if len(displaced) == 0 {
		return nil
	}
	_, err = t.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, displaced)
	return cmp.Or(err, errors.New("the preferred replicas do not lead"))
}
