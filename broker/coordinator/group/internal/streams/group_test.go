package streams

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shardtest"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// streamsWorld is a shard with the streams group "g". Its topology has one stateful subtopology, which reads the
// topic "in" and logs to "log".
type streamsWorld struct {
	*shardtest.World
	calls []shard.Call
}

// newStreamsWorld creates the topics with two partitions. settings are broker settings without "group.streams.".
func newStreamsWorld(t shardtest.Fataler, settings ...string) *streamsWorld {
	static := []metadata.Config{{Name: "group.streams.initial.rebalance.delay.ms", Value: "0"}}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		static = append(static, metadata.Config{Name: "group.streams." + name, Value: value})
	}
	cfg := shard.DefaultConfig()
	var err error
	if cfg.Broker, err = metadata.NewBrokerConfig(static); err != nil {
		t.Fatalf("%v", err)
	}
	w := &streamsWorld{World: shardtest.NewWorld(t, cfg, newShard)}
	w.Topic("in", 2)
	w.Topic("log", 2)
	return w
}

func (w *streamsWorld) send(req kmsg.Request) kmsg.Response {
	var out shard.Output
	resp := w.Ask(req, &out)
	w.calls = append(w.calls, out.Calls()...)
	w.Settle(&out)
	return resp
}

func (w *streamsWorld) wait(d time.Duration) { w.Pass(d, func(*shard.Output) {}) }

func (w *streamsWorld) describe() kmsg.StreamsGroupDescribeResponseGroup {
	return w.send(&kmsg.StreamsGroupDescribeRequest{Groups: []string{"g"}}).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
}

func (w *streamsWorld) commit(member string, epoch, partition int32) int16 {
	return w.send(&kmsg.OffsetCommitRequest{Version: 9, Group: "g", MemberID: member, Generation: epoch, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "in", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition}}},
	}}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

func (w *streamsWorld) wantCode(what string, code int16, want error) {
	w.T.Helper()
	if code != wire.Code(want) {
		w.T.Fatalf("%s: got %v, want %v", what, wire.ErrorOf(code), want)
	}
}

// streamThread is a client. It runs each assignment at once, and reports it in its next heartbeat.
type streamThread struct {
	w               *streamsWorld
	id, process     string
	instance        *string
	epoch           int32
	active, standby []kmsg.TaskIDs
}

func (w *streamsWorld) thread(id, process string) *streamThread {
	return &streamThread{w: w, id: id, process: process}
}

func (c *streamThread) request() *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = 1, "g", c.id, c.instance, c.epoch
	if c.epoch == 0 {
		c.active, c.standby = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		req.ProcessID, req.RebalanceTimeoutMillis = &c.process, 20_000
		req.Topology = &topology.Spec{Epoch: 1, Subtopologies: []topology.Subtopology{
			{SubtopologyID: "0", SourceTopics: []string{"in"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "log"}}},
		}}
	}
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = c.active, c.standby, []kmsg.TaskIDs{}
	return req
}

// try sends a heartbeat, with edits, and does not apply the response.
func (c *streamThread) try(edits ...func(*kmsg.StreamsGroupHeartbeatRequest)) *kmsg.StreamsGroupHeartbeatResponse {
	req := c.request()
	for _, edit := range edits {
		edit(req)
	}
	return c.w.send(req).(*kmsg.StreamsGroupHeartbeatResponse)
}

func (c *streamThread) apply(resp *kmsg.StreamsGroupHeartbeatResponse) {
	c.epoch = max(resp.MemberEpoch, 0)
	if resp.ActiveTasks != nil {
		c.active, c.standby = resp.ActiveTasks, resp.StandbyTasks
	}
}

func taskPartitions(tasks []kmsg.TaskIDs) (partitions []int32) {
	for _, ids := range tasks {
		partitions = append(partitions, ids.Partitions...)
	}
	return partitions
}

// expect sends a heartbeat, and checks the member's epoch, tasks and statuses afterwards.
func (c *streamThread) expect(want string, edits ...func(*kmsg.StreamsGroupHeartbeatRequest)) *kmsg.StreamsGroupHeartbeatResponse {
	c.w.T.Helper()
	resp := c.try(edits...)
	c.w.wantCode(c.id, resp.ErrorCode, nil)
	c.apply(resp)
	got := fmt.Sprintf("epoch %d active %v standby %v", resp.MemberEpoch, taskPartitions(c.active), taskPartitions(c.standby))
	for _, s := range resp.Status {
		got += fmt.Sprint(" status ", s.StatusCode)
	}
	if got != want {
		c.w.T.Fatalf("%s: got %s, want %s", c.id, got, want)
	}
	return resp
}

func (c *streamThread) leave(epoch int32) {
	c.w.T.Helper()
	c.epoch = epoch
	c.w.wantCode("leave", c.try().ErrorCode, nil)
	c.epoch = 0
}

func TestStreamsRolesChangeInPlace(t *testing.T) {
	w := newStreamsWorld(t, "num.standby.replicas=1")
	a, b := w.thread("a", "p"), w.thread("b", "q")
	a.expect("epoch 2 active [0 1] standby []")
	b.expect("epoch 3 active [] standby [0]")
	a.expect("epoch 2 active [0] standby [1]")
	b.expect("epoch 3 active [] standby [0]") // a has not confirmed
	a.expect("epoch 3 active [0] standby [1]")
	b.expect("epoch 3 active [1] standby [0]")

	w.wantCode("older epoch, task kept", w.commit("a", 2, 0), nil)
	w.wantCode("older epoch, task lost", w.commit("a", 2, 1), wire.ErrStaleMemberEpoch)
	w.wantCode("epoch before the task", w.commit("b", 2, 1), wire.ErrStaleMemberEpoch)
	w.wantCode("no member", w.commit("", -1, 0), wire.ErrUnknownMember)

	w.wait(30 * time.Second)
	b.expect("epoch 3 active [1] standby [0]")
	w.wait(30 * time.Second)
	b.expect("epoch 4 active [0 1] standby []")
	w.wantCode("expired member", w.commit("a", 3, 0), wire.ErrUnknownMember)
}

func TestStreamsMemberThatDoesNotRevokeIsRemoved(t *testing.T) {
	w := newStreamsWorld(t)
	a, b := w.thread("a", "p"), w.thread("b", "q")
	a.expect("epoch 2 active [0 1] standby []")
	b.expect("epoch 3 active [] standby []")
	for range 2 {
		w.wantCode("heartbeat", a.try().ErrorCode, nil)
		w.wait(11 * time.Second)
	}
	w.wantCode("heartbeat", a.try().ErrorCode, wire.ErrUnknownMember)
	b.expect("epoch 4 active [0 1] standby []")
}

func TestStreamsStatuses(t *testing.T) {
	w := newStreamsWorld(t, "initial.rebalance.delay.ms=3000", "rack.aware.assignment.tags=zone")
	a, b := w.thread("a", "p"), w.thread("b", "q")
	a.expect("epoch 1 active [] standby [] status 5 status 6")
	w.wait(3 * time.Second)
	a.expect("epoch 2 active [0 1] standby []", func(r *kmsg.StreamsGroupHeartbeatRequest) { r.Version = 0 })
	b.expect("epoch 3 active [] standby [] status 0 status 4", func(r *kmsg.StreamsGroupHeartbeatRequest) {
		r.Topology.Epoch, r.ShutdownApplication = 0, true
		r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone"}}
	})
	w.Topic("in", 3)
	a.expect("epoch 2 active [] standby [] status 2 status 4 status 6")
	if state := w.describe().State; state != "NotReady" {
		t.Errorf("the group is %s", state)
	}
	a.leave(validate.LeaveEpoch)
	b.leave(validate.LeaveEpoch)
	w.Topic("log", 3)
	a.expect("epoch 6 active [] standby [] status 5 status 6")
}

func TestStreamsInternalTopicsAreCreated(t *testing.T) {
	w := newStreamsWorld(t)
	a := w.thread("a", "p")
	wantCalls := func(resp *kmsg.StreamsGroupHeartbeatResponse, calls int, detail string) {
		t.Helper()
		if got := resp.Status[0].StatusDetail; len(w.calls) != calls || !strings.HasSuffix(got, detail) {
			t.Fatalf("%d calls and the status %q, want %d and %q", len(w.calls), got, calls, detail)
		}
	}
	wantCalls(a.expect("epoch 2 active [] standby [] status 1", func(r *kmsg.StreamsGroupHeartbeatRequest) {
		r.Topology.Subtopologies[0].SourceTopics[0], r.Topology.Subtopologies[0].StateChangelogTopics[0].Topic = "late", "new"
	}), 0, "late")
	w.Topic("late", 3)
	const missing = "epoch 3 active [] standby [] status 3"
	wantCalls(a.expect(missing), 1, "new")
	if topic := w.calls[0].Request.(*kmsg.CreateTopicsRequest).Topics[0]; topic.Topic != "new" || topic.NumPartitions != 3 || topic.ReplicationFactor != -1 {
		t.Errorf("requested %+v", topic)
	}
	wantCalls(a.expect(missing), 1, "new")
	w.calls[0].Done(nil, errors.New("timeout"), w.At(), &shard.Output{})
	wantCalls(a.expect(missing), 1, "did not respond")
	w.wait(5 * time.Second)
	wantCalls(a.expect(missing), 2, "did not respond")
	w.Topic("new", 3)
	a.expect("epoch 4 active [0 1 2] standby []")
}

func TestStreamsStaticMemberReturnsWithoutARebalance(t *testing.T) {
	w := newStreamsWorld(t)
	old, next := w.thread("old", "p"), w.thread("next", "p")
	old.instance, next.instance = new("i"), new("i")
	old.expect("epoch 2 active [0 1] standby []")
	w.wantCode("early join", next.try().ErrorCode, wire.ErrUnreleasedInstance)
	old.expect("epoch 2 active [0 1] standby [] status 4", func(r *kmsg.StreamsGroupHeartbeatRequest) { r.ShutdownApplication = true })
	old.leave(validate.StaticLeaveEpoch)
	next.expect("epoch 2 active [0 1] standby []") // the shutdown is complete
	old.epoch = 2
	w.wantCode("replaced member", old.try().ErrorCode, wire.ErrFencedInstance)
}

func TestStreamsEndpointsAreSentWhenTheyChange(t *testing.T) {
	w := newStreamsWorld(t)
	a, b := w.thread("a", "p"), w.thread("b", "q")
	var known int32
	endpoints := func(c *streamThread) (text string) {
		resp := c.try(func(r *kmsg.StreamsGroupHeartbeatRequest) {
			r.UserEndpoint, r.EndpointInformationEpoch = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: c.process}, known
		})
		c.apply(resp)
		known = resp.EndpointInformationEpoch
		for _, e := range resp.PartitionsByUserEndpoint {
			text += e.UserEndpoint.Host
			for _, p := range e.ActivePartitions {
				text += fmt.Sprint(":", p.Topic, p.Partitions)
			}
			text += ";"
		}
		return text
	}
	got := []string{endpoints(a), endpoints(a), endpoints(b), endpoints(a)}
	w.Load(&shard.Output{})
	got = append(got, endpoints(a))
	if want := []string{"p:in[0 1];", "", "p:in[0 1];q;", "q;p:in[0];", "q;p:in[0];"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRejectedStreamsHeartbeatChangesNothing(t *testing.T) {
	type request = kmsg.StreamsGroupHeartbeatRequest
	w := newStreamsWorld(t, "max.size=1")
	member, joiner := w.thread("a", "p"), w.thread("a", "p")
	member.expect("epoch 2 active [0 1] standby []")
	for name, tc := range map[string]struct {
		client *streamThread
		edit   func(*request)
		want   error
	}{
		"future epoch":     {member, func(r *request) { r.MemberEpoch++ }, wire.ErrFencedMemberEpoch},
		"unknown member":   {member, func(r *request) { r.MemberID = "b" }, wire.ErrUnknownMember},
		"unknown group":    {member, func(r *request) { r.Group = "other" }, wire.ErrUnknownMember},
		"unknown task":     {member, func(r *request) { r.StandbyTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{2}}} }, metadata.ErrInvalidRequest},
		"one list missing": {member, func(r *request) { r.WarmupTasks = nil }, metadata.ErrInvalidRequest},
		"full":             {joiner, func(r *request) { r.MemberID = "b" }, wire.ErrGroupFull},
		"no topology":      {joiner, func(r *request) { r.Topology = nil }, metadata.ErrInvalidRequest},
		"new topology":     {joiner, func(r *request) { r.Topology.Epoch++ }, metadata.ErrInvalidRequest},
		"pattern":          {joiner, func(r *request) { r.Topology.Subtopologies[0].SourceTopicRegex = []string{"a"} }, metadata.ErrInvalidRequest},
		"invalid topology": {joiner, func(r *request) { r.Group, r.Topology.Subtopologies[0].SourceTopics = "other", nil }, wire.ErrInvalidTopology},
		"too large":        {joiner, func(r *request) { r.Group, r.ProcessID = "other", new(strings.Repeat("x", 1<<21)) }, wire.ErrUnknown},
	} {
		records := len(w.Log)
		w.wantCode(name, tc.client.try(tc.edit, func(r *request) { r.ShutdownApplication = true }).ErrorCode, tc.want)
		member.expect("epoch 2 active [0 1] standby []")
		if len(w.Log) != records || len(groupsOf(w.Shard).ByID) != 1 {
			t.Errorf("%s changed the shard", name)
		}
	}
}

func TestStreamsAndClassicGroupsReplaceEachOtherWhenEmpty(t *testing.T) {
	w := newStreamsWorld(t)
	a := w.thread("a", "p")
	join := func() *kmsg.JoinGroupResponse {
		resp, _ := w.send(&kmsg.JoinGroupRequest{
			Version: 3, Group: "g", SessionTimeoutMillis: 6000, RebalanceTimeoutMillis: 6000, ProtocolType: classic.ConsumerProtocolType,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "stream"}},
		}).(*kmsg.JoinGroupResponse)
		return resp
	}
	a.expect("epoch 2 active [0 1] standby []")
	w.wantCode("commit", w.commit("a", 2, 0), nil)
	w.wantCode("JoinGroup", join().ErrorCode, wire.ErrInconsistentProtocol)
	a.leave(validate.LeaveEpoch)
	join() // the response waits for the initial delay
	w.wantCode("streams join", a.try().ErrorCode, wire.ErrGroupNotFound)
	w.wait(time.Minute)
	a.expect("epoch 2 active [0 1] standby []")
	if len(shard.PartOf[*classic.Groups](w.Shard).ByID) > 0 || !w.Shard.Offsets.Has("g") {
		t.Errorf("the shard has %d classic groups and the offsets %v", len(shard.PartOf[*classic.Groups](w.Shard).ByID), w.Shard.Offsets)
	}
}

func TestStreamsOffsetsExpireOnlyOnceTheGroupIsEmpty(t *testing.T) {
	w := newStreamsWorld(t)
	w.Config.Retention, w.Config.RetentionCheck = time.Minute, 10*time.Second
	w.Load(&shard.Output{})
	a := w.thread("a", "p")
	a.expect("epoch 2 active [0 1] standby []")
	w.wantCode("commit", w.commit("a", 2, 0), nil)
	for range 5 {
		w.wait(30 * time.Second)
		a.expect("epoch 2 active [0 1] standby []")
	}
	a.leave(validate.LeaveEpoch)
	w.wait(50 * time.Second)
	if !w.Shard.Offsets.Has("g") {
		t.Fatal("the offsets expired early")
	}
	w.wait(time.Minute)
	shardtest.CheckEmpty(t, newShard, w.Shard, w.Log)
}
