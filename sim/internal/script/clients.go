package script

// This file has what the scripts of producers, consumers and group members share. They run on one node, which they
// restart between any two steps, so that each rule must also hold for the state that is loaded from compacted logs.

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

const (
	group = topic // ids of different kinds may be equal
	// The timeouts of members. One that waits for a rebalance outlasts its session.
	sessionMillis   = 700
	rebalanceMillis = 1100
	maxMembers      = 3
)

var firstPartition = history.Partition{Topic: topic}

// bootForClients starts one node with the topic and the coordinators.
func (e *env) bootForClients(partitions int32, more ...metadata.Config) {
	segmentBytes := pick[int64](e.rng, 200, 1000, 1<<20)
	e.config.IndexIntervalBytes = pick[int64](e.rng, 1, 200, 4096)
	e.boot(1, 1, append([]metadata.Config{
		cluster.Setting("log.retention.ms", -1),
		cluster.Setting("log.cleaner.backoff.ms", 50),
		cluster.Setting("log.cleaner.delete.retention.ms", 50),
		cluster.Setting("offsets.topic.num.partitions", 1),
		cluster.Setting("offsets.topic.segment.bytes", 4*segmentBytes),
		cluster.Setting("transaction.state.log.num.partitions", 1),
		cluster.Setting("transaction.state.log.segment.bytes", 4*segmentBytes),
		cluster.Setting("group.min.session.timeout.ms", 1),
		cluster.Setting("group.initial.rebalance.delay.ms", 0),
	}, more...)...)
	e.create(topic, partitions, 1)
	e.configure(topic, "segment.bytes", fmt.Sprint(segmentBytes))
	for keyType := range int8(2) {
		e.retry(&kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKeys: []string{group}})
	}
	e.awaitCoordinators()
}

func (e *env) awaitCoordinators() {
	e.retry(kafka.OffsetFetchRequest(group, firstPartition))
	e.retry(kmsg.NewPtrListTransactionsRequest())
	e.retry(kafka.InitProducerIDRequest()) // the node needs a block of producer ids
}

// retry repeats a request until it succeeds.
func (e *env) retry(req kmsg.Request) {
	err := driver.Retry{For: waitLimit, Pause: commitTime}.Do(driver.Stepping(e.Cluster), func() error {
		return kerr.ErrorForCode(kafka.ErrorCode(e.send(e.conns, 1, req)()))
	})
	e.require(err == nil, "%s keeps failing", kmsg.NameForKey(req.Key()))
}

// maybeReload sometimes restarts the node, and reports whether it did.
func (e *env) maybeReload() bool {
	if !e.oneIn(10) {
		return false
	}
	e.restart(1)
	e.awaitCoordinators()
	e.formerLeaseEnd = e.Kernel.Now().Add(leaseGrace)
	return true
}

// rejects requires that a request fails with one of some errors.
func (e *env) rejects(req kmsg.Request, allowed ...error) {
	codes := kafka.ErrorCodes(e.send(e.conns, 1, req)())
	ok := len(codes) > 0 && slices.Contains(allowed, kerr.ErrorForCode(codes[0]))
	e.require(ok, "the errors of %s: got %v, want one of %v", kmsg.NameForKey(req.Key()), codes, allowed)
}

// untilTimeout repeats step until shortly before the end of a timeout that has just begun, and returns shortly after it.
func (e *env) untilTimeout(millis int64, step func()) {
	const margin = 250 * time.Millisecond
	end := e.Kernel.Now().Add(cluster.Millis(millis))
	for e.Kernel.Now().Add(margin) < end {
		step()
		e.RunFor(margin / 2)
	}
	e.RunFor(end.Sub(e.Kernel.Now()) + margin/4)
}

// untilMemberTimeout is untilTimeout for a timeout that removes a member, which must not begin before formerLeaseEnd.
func (e *env) untilMemberTimeout(millis int64, step func()) {
	e.untilTimeout(millis+max(0, e.formerLeaseEnd.Sub(e.Kernel.Now()).Milliseconds()), step)
}

func (e *env) topicID(name string) metadata.TopicID {
	t, _ := e.image().Topic(name)
	return t.ID
}

// drawBatch returns a batch with a record for each timestamp. Its keys are those of transaction markers.
func (e *env) drawBatch(options record.Options, timestamps ...record.Timestamp) record.Batch {
	b := record.NewBuilder()
	for _, timestamp := range timestamps {
		b.Append(timestamp, []byte{0, 0, 0, pick[byte](e.rng, 0, 1)}, pick(e.rng, nil, make([]byte, 6)))
	}
	batch, err := b.Compressed(options, pick[int8](e.rng, codec.None, codec.None, codec.LZ4), codec.Compress)
	e.require(err == nil, "cannot compress: %v", err)
	return batch
}

// appendAt sends a Produce request. Unless it must fail, it must return the offset base.
func (e *env) appendAt(req *kmsg.ProduceRequest, base record.Offset, want error) {
	got := e.request(1, req, want).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
	e.require(want != nil || got == int64(base), "a batch has the wrong offset: got %d, want %d", got, base)
}

func (e *env) listOffset(p history.Partition, target record.Timestamp, isolation int8) int64 {
	req := kafka.ListOffsetsRequest(p, target, -1)
	req.IsolationLevel = isolation
	return e.request(1, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func (e *env) committedOffset(p history.Partition) int64 {
	offset, _, _, _ := kafka.DecodeOffsetFetch(e.request(1, kafka.OffsetFetchRequest(group, p)).(*kmsg.OffsetFetchResponse))
	return offset
}

func offsetDeletion(wholeGroup bool) kmsg.Request {
	return kafka.DeleteCommittedRequest(workloads.DeleteCommitted{Group: group, Partition: firstPartition, Whole: wholeGroup})
}

// A membership is what a member's requests claim.
type membership struct {
	id       string
	instance *string // nil for a dynamic member
	epoch    int32   // or generation
}

// commitAs commits a new offset, which must be stored unless the commit must fail.
func (e *env) commitAs(m membership, index int32, want error) {
	p, offset := history.Partition{Topic: topic, Index: index}, e.rng.Int64()
	req := kafka.OffsetCommitRequest(group, p, offset, "")
	req.MemberID, req.InstanceID, req.Generation = m.id, m.instance, m.epoch
	e.request(1, req, want)
	e.requireEqual("the offset is stored", e.committedOffset(p) == offset, want == nil)
}

// checkGroupInUse checks the listing of a stable group, and that only its members can change it.
func (e *env) checkGroupInUse(groupType string) {
	switch e.rng.IntN(5) {
	case 0:
		e.commitAs(membership{epoch: -1}, 0, kerr.UnknownMemberID)
	case 1:
		e.request(1, offsetDeletion(true), kerr.NonEmptyGroup)
	case 2:
		e.request(1, offsetDeletion(false), kerr.GroupSubscribedToTopic)
	case 3:
		e.request(1, &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: "other", SubscribedTopicNames: []string{topic}}, kerr.GroupIDNotFound)
	default:
		e.checkListed(groupType, "Stable")
	}
}

func (e *env) checkListed(groupType string, states ...string) {
	req := &kmsg.ListGroupsRequest{TypesFilter: []string{groupType}, StatesFilter: states}
	e.require(len(e.request(1, req).(*kmsg.ListGroupsResponse).Groups) == 1, "the group is not listed as %s %v", groupType, states)
}
