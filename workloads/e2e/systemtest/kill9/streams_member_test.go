package kill9

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// commitsPerRestart is how many transactions a member that restarts commits under one member id.
	commitsPerRestart = 3
	streamsBackoff    = 20 * time.Millisecond
)

// streamsMember is a stream thread. It alternates between a heartbeat and a transaction.
type streamsMember struct {
	*streamsApp
	name     string // its process id and transactional id
	restarts bool   // whether it keeps leaving, and joining under a new member id
	client   *kgo.Client
	producer *kgo.Client // nil only when the test is ending
	commits  atomic.Int64

	id    string
	epoch int32 // 0 until it has joined
	// assigned is the coordinator's last assignment. owned also has the tasks that the member has yet to revoke.
	assigned, owned []int32
	revoked         map[int32]int32 // the member epoch at which it revoked each task, until it has committed as a zombie
	failures        int             // consecutive heartbeats whose outcome is unknown
}

func (m *streamsMember) run(ctx context.Context) {
	m.resetProducer()
	for life := 0; ctx.Err() == nil; life++ {
		m.id, m.epoch, m.failures, m.revoked = fmt.Sprint(m.name, "-", life), 0, 0, map[int32]int32{}
		leaveAt := m.commits.Load() + commitsPerRestart
		for ctx.Err() == nil && (!m.restarts || m.commits.Load() < leaveAt) {
			if m.heartbeat(ctx) {
				m.process(ctx) // includes the tasks to revoke, as Kafka Streams commits them first
				m.revoke()
				m.commitRevoked(ctx)
			}
			time.Sleep(streamsBackoff)
		}
		m.leave(ctx)
	}
	if m.producer != nil {
		m.producer.Close()
	}
}

// resetProducer replaces the producer, which aborts the transaction that it left open.
func (m *streamsMember) resetProducer() {
	if m.producer != nil {
		m.producer.Close()
	}
	m.producer = initProducer(m.t, txnOptions(m.cluster, m.name, nil))
}

// send sends a heartbeat once, without the client's retries, so that the member can count lost responses.
func (m *streamsMember) send(ctx context.Context, req *kmsg.StreamsGroupHeartbeatRequest) (*kmsg.StreamsGroupHeartbeatResponse, error) {
	coordinator, err := findStreamsCoordinator(ctx, m.client)
	if err != nil {
		return nil, err
	}
	req.Group, req.MemberID = streamsGroup, m.id
	resp, err := req.RequestWith(ctx, m.client.Broker(int(coordinator)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		m.failures++
	}
	return resp, err
}

// heartbeat joins or stays in the group, and reports whether the member now has its current epoch and assignment.
func (m *streamsMember) heartbeat(ctx context.Context) bool {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.MemberEpoch = m.epoch
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if len(m.owned) > 0 {
		req.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: m.owned}}
	}
	if m.epoch == 0 {
		req.ProcessID, req.RebalanceTimeoutMillis = &m.name, streamsTimeoutMillis
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{topic}}},
		}
	}
	earlierFailures := m.failures
	resp, err := m.send(ctx, req)
	if err != nil {
		if resp == nil || kerr.IsRetriable(err) {
			return false
		}
		// The coordinator tolerates one lost response, but may fence a member that has missed several.
		if !errors.Is(err, kerr.FencedMemberEpoch) || earlierFailures < 2 {
			m.t.Errorf("the heartbeat of %s with epoch %d, after %d failed ones: %v", m.id, m.epoch, earlierFailures, err)
		}
		m.abandonTasks()
		m.epoch = 0
		return false
	}
	if resp.MemberEpoch < m.epoch {
		m.t.Errorf("the epoch of %s fell from %d to %d", m.id, m.epoch, resp.MemberEpoch)
	}
	m.epoch, m.failures = resp.MemberEpoch, 0
	if resp.ActiveTasks != nil {
		m.assigned = nil
		for _, tasks := range resp.ActiveTasks {
			m.assigned = append(m.assigned, tasks.Partitions...)
		}
	}
	for _, task := range m.assigned {
		m.claim(task, m.id)
		if !slices.Contains(m.owned, task) {
			m.owned = append(m.owned, task)
		}
	}
	return true
}

// revoke gives up the tasks that are no longer assigned. The next heartbeat tells the coordinator.
func (m *streamsMember) revoke() {
	for _, task := range m.owned {
		if !slices.Contains(m.assigned, task) {
			m.release(task, m.id)
			m.revoked[task] = m.epoch
		}
	}
	m.owned = slices.Clone(m.assigned)
}

func (m *streamsMember) abandonTasks() {
	for _, task := range m.owned {
		m.release(task, m.id)
	}
	m.assigned, m.owned = nil, nil
}

// leave leaves the group, and then commits its former tasks as a zombie.
func (m *streamsMember) leave(ctx context.Context) {
	tasks := m.owned
	m.abandonTasks()
	for ; ctx.Err() == nil; time.Sleep(streamsBackoff) {
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.MemberEpoch = -1
		isRetry := m.failures > 0
		_, err := m.send(ctx, req)
		if errors.Is(err, kerr.UnknownMemberID) && !isRetry {
			m.t.Errorf("%s was unknown before it left", m.id)
		}
		if err == nil || errors.Is(err, kerr.UnknownMemberID) {
			break
		}
	}
	for _, task := range tasks {
		if m.commitAsZombie(ctx, task, m.epoch, kerr.UnknownMemberID) {
			m.fencedAfterLeaving.Add(1)
		}
	}
}

// commitRevoked commits as a zombie the tasks whose revocation the coordinator has confirmed with a later epoch.
func (m *streamsMember) commitRevoked(ctx context.Context) {
	for task, epoch := range m.revoked {
		if epoch < m.epoch {
			delete(m.revoked, task)
			if m.commitAsZombie(ctx, task, epoch, kerr.StaleMemberEpoch) {
				m.fencedAfterRevoking.Add(1)
			}
		}
	}
}

// commitAsZombie commits for a task that the member has lost, and reports whether the group fenced it. The producer
// epoch is valid, so only the group coordinator can prevent the commit (KIP-447).
func (m *streamsMember) commitAsZombie(ctx context.Context, task, epoch int32, want error) bool {
	err := m.transact(ctx, epoch, []*kgo.Record{{Partition: task, Value: []byte("zombie")}})
	if err == nil || isFencedByGroup(err) && !errors.Is(err, want) {
		m.t.Errorf("%s committed its former task %d with epoch %d: got %v, want %v", m.id, task, epoch, err, want)
	}
	return errors.Is(err, want)
}

func isFencedByGroup(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.StaleMemberEpoch) || errors.Is(err, kerr.IllegalGeneration)
}

// process copies the next records of the member's tasks.
func (m *streamsMember) process(ctx context.Context) {
	input, err := m.fetchInput(ctx)
	if err != nil || len(input) == 0 {
		return
	}
	switch err := m.transact(ctx, m.epoch, input); {
	case err == nil:
		m.commits.Add(1)
	case isFencedByGroup(err):
		m.t.Errorf("%s could not commit its tasks %v with its current epoch %d: %v", m.id, m.owned, m.epoch, err)
	}
}

// fetchInput returns the records after the committed offsets of the member's tasks. The member keeps no position,
// so a committed offset that a kill loses or invents shows in the output.
func (m *streamsMember) fetchInput(ctx context.Context) (input []*kgo.Record, _ error) {
	admin := kadm.NewClient(m.client)
	offsets, offsetsErr := admin.FetchOffsets(kadm.RequireStable(ctx), streamsGroup)
	topics, topicsErr := admin.ListTopics(ctx, topic)
	if err := cmp.Or(offsetsErr, topicsErr, topics.Error()); err != nil {
		return nil, err
	}
	for _, task := range m.owned {
		committed, _ := offsets.Lookup(topic, task)
		if committed.Err != nil { // such as a transaction that is still ending
			continue
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = task, max(committed.At, 0), 1<<20
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := req.RequestWith(ctx, m.client.Broker(int(topics[topic].Partitions[task].Leader)))
		if err != nil || len(resp.Topics) == 0 {
			continue
		}
		opts := kgo.ProcessFetchPartitionOpts{Topic: topic, Partition: task, Offset: p.FetchOffset}
		fetched, _ := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		input = append(input, fetched.Records...)
	}
	return input, nil
}

// transact copies the records to the output and commits their offsets with a member epoch, in one transaction.
// It leaves no transaction open.
func (m *streamsMember) transact(ctx context.Context, epoch int32, input []*kgo.Record) (err error) {
	if m.producer == nil || ctx.Err() != nil {
		return context.Canceled
	}
	defer func() {
		if err != nil {
			m.resetProducer()
		}
	}()
	var output []*kgo.Record
	for _, r := range input {
		output = append(output, &kgo.Record{Topic: streamsOutput, Partition: r.Partition, Value: r.Value})
	}
	if err := m.producer.BeginTransaction(); err != nil {
		return err
	}
	ctx = m.t.Context() // a member that is told to stop finishes its transaction
	if err := m.producer.ProduceSync(ctx, output...).FirstErr(); err != nil {
		return err
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.MemberID, req.Generation = m.name, streamsGroup, m.id, epoch
	if err := sendOffsets(ctx, m.producer, req, input); err != nil {
		return err
	}
	return m.producer.EndTransaction(ctx, kgo.TryCommit)
}
