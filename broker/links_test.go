package broker_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// linkHost has a link "l" with the mirrors "m" and "n", and plays its engine. "t" is an ordinary topic.
type linkHost struct{ securedHost }

var createLink = linkwire.Change{Action: linkwire.Create, Name: "l", SourceCluster: "source", Secret: bytes.Repeat([]byte("password"), 100)}

func newLinkHost(t *testing.T) linkHost {
	h := linkHost{newQueueHost(t, trashForAMinute, "super.users=User:ANONYMOUS",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer").securedHost}
	h.change(createLink)
	h.byLink(newTopics(1, "m", "n"))
	t.Cleanup(func() {
		image := h.node.Image()
		records, _ := metadata.Decode(metadata.Encode(image.Records()))
		if restored, delta, err := metadata.Restore(image, 0, records); err != nil || restored.Hash() != image.Hash() || len(delta.Configured) > 0 {
			t.Errorf("a snapshot differs from the image: %v, %v", delta.Configured, err)
		}
	})
	return h
}

func (h linkHost) fence() linkwire.Fence {
	l, _ := h.node.Image().Link("l")
	return linkwire.FenceFor(l)
}

func (h linkHost) byUser(req kmsg.Request, errs ...error) {
	h.tb.Helper()
	h.want(h.as("ANONYMOUS", req), errs...)
}

func (h linkHost) byLink(req kmsg.Request, errs ...error) {
	h.tb.Helper()
	h.fence().Set(req)
	h.byUser(req, errs...)
}

func (h linkHost) change(c linkwire.Change, errs ...error) {
	h.tb.Helper()
	h.byUser(c.Request(), errs...)
}

// action returns a change of some mirrors, or of the whole link.
func (h linkHost) action(a linkwire.Action, topics ...string) linkwire.Change {
	c := linkwire.Change{Action: a, Name: "l", Fence: h.fence(), Whole: topics == nil}
	for _, name := range topics {
		c.Topics = append(c.Topics, linkwire.Topic{ID: h.topicID(name), Partitions: 1})
	}
	return c
}

func (h linkHost) position(topic string) linkwire.Position {
	p, _ := h.node.Image().Partition(h.topicID(topic), 0)
	return linkwire.PositionFor(h.node.Image(), p)
}

// copyRequest appends a gap and a record, which fill the offsets [from, from+10).
func (h linkHost) copyRequest(from record.Offset, topics ...string) kmsg.Request {
	batch := h.batch(2000)
	batch.Assign(from+9, 0)
	req := h.produceRequest(slices.Concat(record.Gap(from, from+9, 0), batch), topics...)
	for i, name := range topics {
		h.position(name).Set(&req.Topics[i].Partitions[0].UnknownTags)
	}
	return req
}

func (h linkHost) trimRequest(topic string, below int64) kmsg.Request {
	partitions := []kmsg.DeleteRecordsRequestTopicPartition{{Offset: below}}
	h.position(topic).Set(&partitions[0].UnknownTags)
	return &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: partitions}}}
}

func commitRequest(topic string) kmsg.Request {
	return &kmsg.OffsetCommitRequest{Version: 8, Group: "readers", Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: 7}}}}}
}

func growRequest(topic string) kmsg.Request {
	return &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 1000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 2}}}
}

func quotaRequest() kmsg.Request {
	return &kmsg.AlterClientQuotasRequest{Version: 1, Entries: []kmsg.AlterClientQuotasRequestEntry{
		{Entity: aliceEntity, Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6}}},
	}}
}

func grantRequest() kmsg.Request {
	return &kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "m", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:bob", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}}
}

func revokeRequest() kmsg.Request {
	return &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}}
}

func callRequest(call linkwire.Call) kmsg.Request {
	req := call.Request()
	req.Version = 4
	return req
}

// linkRequests returns a request of each kind: two for records, four more for the topic, and the rest for the cluster.
func (h linkHost) linkRequests(topic string) []kmsg.Request {
	requests := []kmsg.Request{
		h.copyRequest(0, topic), h.trimRequest(topic, 0),
		commitRequest(topic), alterShareOffsets("queue", topic), growRequest(topic), setConfigs(kmsg.ConfigResourceTypeTopic, topic, "retention.ms=-1"),
		newTopics(1, "new"), grantRequest(), revokeRequest(), quotaRequest(), setConfigs(kmsg.ConfigResourceTypeGroupConfig, "g", "share.auto.offset.reset=earliest"),
	}
	for _, req := range requests {
		h.fence().Set(req)
	}
	return requests
}

func TestDelayedLinkRequestsAreFenced(t *testing.T) {
	const records, topic, all = 2, 6, 11
	for name, c := range map[string]struct {
		from, to int // the linkRequests that are fenced
		event    func(linkHost)
	}{
		"nothing":        {0, 0, func(linkHost) {}},
		"advance":        {records, all, func(h linkHost) { h.change(h.action(linkwire.Advance)) }},
		"deleted mirror": {records, all, func(h linkHost) { h.trash("n") }},
		"pause":          {0, all, func(h linkHost) { h.change(h.action(linkwire.Pause)) }},
		"failover":       {0, all, func(h linkHost) { h.change(h.action(linkwire.Failover)) }},
		"failed topic":   {0, topic, func(h linkHost) { h.change(h.action(linkwire.Fail, "m")) }},
		"promoted topic": {0, topic, func(h linkHost) { h.change(h.action(linkwire.Promote, "m")) }},
		"promoted other": {0, 0, func(h linkHost) { h.change(h.action(linkwire.Promote, "n")) }},
		"checkpoint": {0, records, func(h linkHost) {
			h.change(linkwire.Change{Action: linkwire.Checkpoint, Fence: h.fence(), Checkpoints: []linkwire.CheckpointChange{{Position: h.position("m")}}})
		}},
		"new link": {0, all, func(h linkHost) {
			h.change(h.action(linkwire.Failover))
			h.change(h.action(linkwire.Delete))
			h.change(createLink)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newLinkHost(t)
			delayed := h.linkRequests("m")
			c.event(h)
			for i, req := range delayed {
				if c.from <= i && i < c.to {
					h.byUser(req, kerr.FencedLeaderEpoch)
				} else {
					h.byUser(req)
				}
			}
		})
	}
}

func TestLinkCannotChangeWhatItHasNotCreated(t *testing.T) {
	h := newLinkHost(t)
	for _, req := range h.linkRequests("t")[:6] {
		h.byUser(req, kerr.FencedLeaderEpoch)
	}
	misplaced := h.copyRequest(0, "m").(*kmsg.ProduceRequest)
	misplaced.Topics[0].TopicID = h.topicID("t")
	h.byLink(misplaced, kerr.FencedLeaderEpoch)
	h.byLink(newTopics(1, "t"), kerr.TopicAlreadyExists)
	h.byLink(setConfigs(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms=1"), kerr.PolicyViolation)
	h.byLink(grantRequest())
	h.byUser(grantRequest())
	h.byLink(grantRequest())
	h.byLink(revokeRequest(), kerr.PolicyViolation)
}

func TestPausedLinkCannotRegisterSchemas(t *testing.T) {
	h := newLinkHost(t)
	fence := h.fence()
	client := registryClient(func(req kmsg.Request) wire.Body {
		fence.Set(req)
		return h.call(req)
	}, h.advance)
	_, active := registerType(client, "int")
	h.change(h.action(linkwire.Pause))
	if _, paused := registerType(client, "long"); active != nil || paused == nil {
		t.Errorf("active: %v; paused: %v", active, paused)
	}
}

func TestMirrorIsReadOnlyUntilItIsPromoted(t *testing.T) {
	h := newLinkHost(t)
	h.byLink(setConfigs(kmsg.ConfigResourceTypeTopic, "n", "cleanup.policy=compact", "max.message.bytes=100"))
	h.byLink(h.copyRequest(0, "m", "n"))
	h.byLink(h.copyRequest(0, "m"), kerr.OffsetOutOfRange)
	h.byLink(h.trimRequest("n", 5))
	h.restart()
	writes := []kmsg.Request{h.produceRequest(h.batch(1), "m"), h.trimRequest("m", 1), growRequest("m")}
	for _, req := range writes {
		h.byUser(req, kerr.PolicyViolation)
	}
	h.wantCode(h.writeMarker(&txnProducer{id: 1}, "m", false), nil) // takes no offset
	h.byLink(h.copyRequest(10, "m"))
	h.change(h.action(linkwire.Delete), kerr.PolicyViolation)

	h.change(h.action(linkwire.Promote, "m"))
	for _, req := range writes {
		h.byUser(req)
	}
	if end := h.as("ANONYMOUS", writes[0]).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset; end != 21 {
		t.Errorf("the log ends at %d, want 21", end)
	}
	h.trash("m")
	h.byLink(newTopics(1, "m"), kerr.PolicyViolation)
}

func TestPromotionIsRejectedIfTheLinkHasChanged(t *testing.T) {
	h := newLinkHost(t)
	partial := h.action(linkwire.Promote, "m")
	partial.Whole = true
	h.change(partial, kerr.FencedLeaderEpoch)
	stale := h.action(linkwire.Promote, "m")
	h.change(h.action(linkwire.Advance))
	h.change(stale, kerr.FencedLeaderEpoch)
	h.byLink(growRequest("m"))
	h.change(h.action(linkwire.Promote, "m"), kerr.FencedLeaderEpoch)
	h.change(h.action(linkwire.Fail, "n"))
	h.change(h.action(linkwire.Promote, "n"), kerr.InvalidRequest)
	h.byUser(h.produceRequest(h.batch(1), "m", "n"), kerr.PolicyViolation, kerr.PolicyViolation)
	h.change(h.action(linkwire.Failover))
	h.byUser(h.produceRequest(h.batch(1), "m", "n"))
	h.change(h.action(linkwire.Resume), kerr.InvalidRequest)
}

func TestLocalChangesWinOverTheLink(t *testing.T) {
	h := newLinkHost(t)
	requests := func(value int) []kmsg.Request {
		return []kmsg.Request{commitRequest("m"), alterShareOffsets("queue", "m"), quotaRequest(),
			setConfigs(kmsg.ConfigResourceTypeTopic, "m", fmt.Sprint("retention.ms=", value)),
			setConfigs(kmsg.ConfigResourceTypeGroupConfig, "g", fmt.Sprint("consumer.session.timeout.ms=", 50_000+value))}
	}
	rejected := func(req kmsg.Request, _ ...error) { h.byLink(req, kerr.PolicyViolation) }
	for i, send := range []func(kmsg.Request, ...error){h.byLink, h.byLink, h.byUser, rejected} {
		for _, req := range requests(i) {
			send(req)
		}
		h.restart()
	}
	h.byLink(commitRequest("n"))
	unset := setConfigs(kmsg.ConfigResourceTypeTopic, "m", "retention.ms").(*kmsg.IncrementalAlterConfigsRequest)
	unset.Resources[0].Configs[0].Op = kmsg.IncrementalAlterConfigOpDelete
	h.byUser(unset)
	h.byLink(setConfigs(kmsg.ConfigResourceTypeTopic, "m", "retention.ms=9"))

	h.byLink(alterShareOffsets("joined", "m"))
	h.byUser(joinShareGroup("joined", "m"))
	h.advance(11 * time.Minute) // the member expires, and the expiry of offsets runs
	h.byLink(alterShareOffsets("joined", "m"), kerr.PolicyViolation)
	fetch := &kmsg.OffsetFetchRequest{Version: 7, Group: "readers", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "n", Partitions: []int32{0}}}}
	if p := h.call(fetch).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]; p.Offset != 0 || p.LeaderEpoch != -1 {
		t.Errorf("got %+v, want the link's offset without its leader epoch", p)
	}
}

func TestUndeletedMirrorContinuesOnlyUnderItsName(t *testing.T) {
	h := newLinkHost(t)
	h.byUser(undeleteRequest(h.trash("m"), "m"))
	h.byLink(h.copyRequest(0, "m"))
	h.byUser(undeleteRequest(h.trash("m"), "kept"))
	h.byUser(h.produceRequest(h.batch(1), "kept"))
	h.byLink(newTopics(1, "m"))
}

func TestCheckpointIsComparedAndSet(t *testing.T) {
	h := newLinkHost(t)
	otherLeader := h.position("n")
	otherLeader.LeaderEpoch++
	req := linkwire.Change{Action: linkwire.Checkpoint, Fence: h.fence(), Checkpoints: []linkwire.CheckpointChange{
		{Position: h.position("m"), Data: []byte("first")}, {Position: h.position("m")}, {Position: otherLeader}, {Position: h.position("t")}, {Index: -1},
	}}.Request()
	for _, want := range [][]int{{1, 2, 3, 4}, {0, 1, 2, 3, 4}} {
		if got, _ := linkwire.ChangedOf(h.call(req).(*kmsg.AlterPartitionAssignmentsResponse)); !slices.Equal(got.Rejected, want) {
			t.Errorf("rejected %v, want %v", got.Rejected, want)
		}
	}
	h.restart()
	if c := h.node.Image().MirrorCheckpoint(h.topicID("m"), 0); c.Version != 1 || string(c.Data) != "first" {
		t.Errorf("got %v", &c)
	}
	h.byUser(wire.TrashRequest{Action: wire.TrashPurge, Topic: h.trash("m")}.Request())
}

func TestInvalidLinkChangesNothing(t *testing.T) {
	h := newLinkHost(t)
	before := h.node.Image().Hash()
	h.change(createLink, kerr.DuplicateResource)
	h.change(linkwire.Change{Action: linkwire.Pause, Name: "other"}, kerr.ResourceNotFound)
	h.change(h.action(linkwire.Failover, "m", "t"), kerr.UnknownTopicID)
	for _, c := range []linkwire.Change{
		{Action: "unknown"},
		{Action: linkwire.Create, Name: "a b", SourceCluster: "source"},
		{Action: linkwire.Create, Name: "self", SourceCluster: h.cfg.ClusterID},
		{Action: linkwire.Update, Name: "l", Spec: []byte(`{"bootstrap":["other:9092"]}`)}, // with the stored credentials
		{Action: linkwire.Update, Name: "l", Secret: make([]byte, linkwire.MaxSecretBytes+1)},
	} {
		h.change(c, kerr.InvalidRequest)
	}
	if h.node.Image().Hash() != before {
		t.Error("the metadata has changed")
	}
}

func TestLinksNeedAlterOnTheCluster(t *testing.T) {
	h := newLinkHost(t)
	h.allow("alice all topic *", "alice all group *", "alice describe cluster kafka-cluster", "alice alter_configs cluster kafka-cluster")
	for _, req := range append(h.linkRequests("m"), h.action(linkwire.Failover).Request(),
		callRequest(linkwire.Call{Op: linkwire.OpCheck}), callRequest(linkwire.Call{Op: linkwire.OpVerify, Step: linkwire.Poll}), callRequest(linkwire.Call{Step: linkwire.Finish})) {
		h.want(h.as("alice", req), kerr.ClusterAuthorizationFailed)
	}
	disguised := h.action(linkwire.Failover).Request()
	wire.TrashRequest{Action: wire.TrashList}.Request().UnknownTags.Each(disguised.UnknownTags.Set)
	h.want(h.as("alice", disguised), kerr.InvalidRequest)
	h.want(h.as("alice", callRequest(linkwire.Call{})))
	h.want(h.as("bob", callRequest(linkwire.Call{})), kerr.ClusterAuthorizationFailed)
}

func TestLinkCallsAreBoundedAndKeptApart(t *testing.T) {
	h := newLinkHost(t)
	exchange := func(call linkwire.Call, want linkwire.Step) *linkwire.Call {
		t.Helper()
		reply, _ := linkwire.CallOf(&h.call(call.Request()).(*kmsg.DescribeLogDirsResponse).UnknownTags)
		if reply.Step != want {
			t.Fatalf("%+v: got %+v, want step %d", call, reply, want)
		}
		return reply
	}
	verify := linkwire.Call{Op: linkwire.OpVerify}
	poll := linkwire.Call{Op: linkwire.OpVerify, Step: linkwire.Poll, Ticket: exchange(verify, linkwire.Running).Ticket}
	for range 16 {
		exchange(linkwire.Call{}, linkwire.Running)
	}
	exchange(linkwire.Call{}, linkwire.Busy)
	exchange(poll, linkwire.Running)
	exchange(linkwire.Call{Op: linkwire.OpVerify, Step: linkwire.Finish, Ticket: poll.Ticket, Body: []byte("equal")}, linkwire.Running)
	exchange(linkwire.Call{Op: linkwire.OpStatus, Step: linkwire.Poll, Ticket: poll.Ticket}, linkwire.Unknown)
	if got := exchange(poll, linkwire.Done); string(got.Body) != "equal" {
		t.Errorf("got %q", got.Body)
	}
	h.advance(5 * time.Minute)
	exchange(linkwire.Call{}, linkwire.Running)
	h.restart()
	exchange(verify, linkwire.Running)
	exchange(poll, linkwire.Unknown)
}

func TestFormerLeaderOfAMirrorWithGapsKeepsItsLog(t *testing.T) {
	w := newTestCluster(t, 3, 3)
	w.ready()
	first := w.nodes[1]
	created, _ := linkwire.ChangedOf(first.roundTrip(wire.Request{Body: createLink.Request()}).Body.(*kmsg.AlterPartitionAssignmentsResponse))
	create := newTopics(1, "m")
	create.Topics[0].ReplicationFactor = 3
	created.Fence.Set(create)
	id := first.roundTrip(wire.Request{Body: create}).Body.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
	elapse(w, time.Second)

	leader := w.leader("m", 0)
	w.onCall = func(_ metadata.NodeID, req kmsg.Request) bool { return req.Key() == kmsg.Fetch.Int16() }
	for offset := range record.Offset(3) { // only the first can reach the followers
		r := produceRequest("m", 0, batchOf(1))
		gap := record.Gap(offset, offset+1, 0)
		r.Produce[0] = wire.ProduceEntry{Batch: gap, Restored: []record.Batch{gap}}
		req := r.Body.(*kmsg.ProduceRequest)
		req.Acks = 1
		created.Fence.Set(req)
		linkwire.Position{Topic: id}.Set(&req.Topics[0].Partitions[0].UnknownTags)
		leader.roundTrip(r)
	}
	leader.kill()
	w.onCall = nil
	w.until("another node leads", func() bool { return w.leader("m", 0) != nil })

	truncated := false
	w.onJob = func(j job.Job) {
		switch j.(type) {
		case job.Truncate:
			truncated = true
		case job.Reset:
			t.Fatal("the whole log is fetched again")
		}
	}
	leader.start()
	w.until("the former leader truncates", func() bool { return truncated })
}

// fetchFrom sends a Fetch of the mirror "m" without a session, and returns a function that waits for the response.
func (h linkHost) fetchFrom(offset int64, version int16, edit func(*kmsg.FetchRequest)) func() wire.FetchPartition {
	req := h.fetchRequest(0, -1, "m")
	req.Version, req.MinBytes, req.MaxWaitMillis = version, 1, 500
	req.Topics[0].Topic, req.Topics[0].Partitions[0].FetchOffset = "m", offset
	if edit != nil {
		edit(req)
	}
	wait := h.send(h.decode("ANONYMOUS", req))
	return func() wire.FetchPartition { return wait().(*wire.FetchResponse).Topics[0].Partitions[0] }
}

func (h linkHost) copyGap(from, to record.Offset) {
	req := h.produceRequest(record.Gap(from, to, 0), "m")
	h.position("m").Set(&req.Topics[0].Partitions[0].UnknownTags)
	h.byLink(req)
}

func TestOldConsumersWaitAtAFinalGap(t *testing.T) {
	h := newLinkHost(t)
	h.byLink(h.copyRequest(0, "m"))
	h.copyGap(10, 11)
	for _, test := range []struct {
		version int16
		bytes   int64
		waits   bool
	}{{4, 0, true}, {11, record.HeaderSize, true}, {12, record.HeaderSize, false}} {
		began := h.now
		p := h.fetchFrom(10, test.version, nil)()
		if waited := h.now.Sub(began) >= 500*time.Millisecond; p.ErrorCode != 0 || p.Records.Len != test.bytes || waited != test.waits {
			t.Errorf("%+v: got %d bytes and the code %d after %v", test, p.Records.Len, p.ErrorCode, h.now.Sub(began))
		}
	}
	began, response := h.now, h.fetchFrom(10, 4, nil)
	h.advance(100 * time.Millisecond)
	h.byLink(h.copyRequest(11, "m"))
	if p := response(); p.Records.Len <= record.HeaderSize || h.now.Sub(began) >= 500*time.Millisecond {
		t.Errorf("got %d bytes of a new record after %v", p.Records.Len, h.now.Sub(began))
	}
}

func TestOldestConsumersReachTheEndOfACompactedTopic(t *testing.T) {
	h := newLinkHost(t)
	fetch := func(version int16) wire.FetchPartition {
		return h.fetchFrom(0, version, func(req *kmsg.FetchRequest) { req.Topics[0].Topic = "c" })()
	}
	h.byUser(newTopics(1, "c"))
	h.byUser(h.produceRequest(record.NewBuilder().Append(1, nil, []byte("removed for lack of a key")).Build(record.Options{}), "c"))
	h.byUser(setConfigs(kmsg.ConfigResourceTypeTopic, "c", "cleanup.policy=compact", "max.compaction.lag.ms=1"))
	h.until(func() bool { return fetch(12).Records.Len == record.HeaderSize })
	if p := fetch(4); p.ErrorCode != 0 || p.Records.Len != record.HeaderSize {
		t.Errorf("got %d bytes and the code %d, want the empty batch", p.Records.Len, p.ErrorCode)
	}
}

func TestBackupTellsGapsFromCompaction(t *testing.T) {
	h := newLinkHost(t)
	compaction := func() storage.Compaction {
		return h.fetchFrom(0, 17, func(req *kmsg.FetchRequest) { backupwire.WantCompaction.Set(&req.UnknownTags) })().Compaction
	}
	h.byLink(h.copyRequest(0, "m"))
	h.byLink(h.copyRequest(10, "m"))
	if c := compaction(); c.Reach != 1 {
		t.Errorf("after gaps: %+v", c)
	}
	h.byLink(setConfigs(kmsg.ConfigResourceTypeTopic, "m", "cleanup.policy=compact", "max.compaction.lag.ms=1"))
	h.until(func() bool { return compaction().Clean > 0 })
	h.byLink(h.copyRequest(20, "m"))
	if c := compaction(); c.Reach != 20 {
		t.Errorf("after a pass: %+v", c)
	}
}
