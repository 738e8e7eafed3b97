package controller

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller/dirreport"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// dirsCluster has two brokers and a topic with min.insync.replicas=2. Broker 1 leads all three
// partitions, and is the only replica of the last. It has the first and the last in its second
// directory.
type dirsCluster struct {
	*testing.T
	image metadata.Image
}

var (
	dirsTopic           = metadata.TopicID{9}
	firstDir, secondDir = metadata.LogDir{ID: metadata.DirID{1}}, metadata.LogDir{ID: metadata.DirID{2}}
	failedSecondDir     = metadata.LogDir{ID: secondDir.ID, Offline: true}
)

func newDirsCluster(t *testing.T) *dirsCluster {
	c := &dirsCluster{T: t}
	c.apply(&metadata.RegisterBroker{Node: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 1},
		&metadata.AddTopic{ID: dirsTopic, Name: "t", Configs: []metadata.Config{{Name: "min.insync.replicas", Value: "2"}}})
	for i, nodes := range [][]metadata.NodeID{{1, 2}, {1, 2}, {1}} {
		c.apply(&metadata.Partition{Topic: dirsTopic, Index: int32(i), Replicas: nodes, ISR: nodes, Leader: 1})
	}
	c.report(c.request(secondDir, c.assignment(0, secondDir.ID), c.assignment(2, secondDir.ID)))
	return c
}

func (c *dirsCluster) apply(records ...metadata.Record) {
	c.Helper()
	var err error
	if c.image, _, err = metadata.Apply(c.image, c.image.Offset()+1, records); err != nil {
		c.Fatal(err)
	}
}

func (c *dirsCluster) assignment(index int32, dir metadata.DirID) dirreport.Assignment {
	p, _ := c.image.Partition(dirsTopic, index)
	return dirreport.Assignment{Topic: dirsTopic, Index: index, LeaderEpoch: p.LeaderEpoch, Dir: dir}
}

func (c *dirsCluster) request(second metadata.LogDir, assignments ...dirreport.Assignment) *dirreport.Report {
	return &dirreport.Report{Version: dirsVersion(c.image.LogDirs(1)), Dirs: []metadata.LogDir{firstDir, second}, Assignments: assignments}
}

// report sends a heartbeat of broker 1, and reports whether it has had an effect.
func (c *dirsCluster) report(r *dirreport.Report) bool {
	c.Helper()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 1, 1, 0
	wire.SetTagBytes(&req.UnknownTags, dirreport.Tag, r.Encode())
	records := New(DefaultConfig()).Heartbeat(c.image, req).Records
	c.apply(records...)
	return len(records) > 0
}

func (c *dirsCluster) expect(index int32, want string) {
	c.Helper()
	p, _ := c.image.Partition(dirsTopic, index)
	if got := fmt.Sprintf("leader=%d isr=%v elr=%v offline=%t", p.Leader, p.ISR, p.ELR, c.image.Offline(1, p)); got != want {
		c.Errorf("partition %d: %s, want %s", index, got, want)
	}
}

func TestFailedDirectoryAffectsOnlyItsReplicas(t *testing.T) {
	c := newDirsCluster(t)
	c.report(c.request(failedSecondDir))
	c.expect(0, "leader=2 isr=[2] elr=[1] offline=true")
	c.expect(1, "leader=1 isr=[1 2] elr=[] offline=false")
	c.expect(2, "leader=-1 isr=[] elr=[1] offline=true")
}

func TestFullDirectoryLosesOnlyItsLeaderships(t *testing.T) {
	c := newDirsCluster(t)
	c.report(c.request(metadata.LogDir{ID: secondDir.ID, Full: true}))
	c.expect(0, "leader=2 isr=[1 2] elr=[] offline=false")
	c.expect(1, "leader=1 isr=[1 2] elr=[] offline=false")
}

func TestMoveIsAppliedBeforeTheFailureOfItsSource(t *testing.T) {
	c := newDirsCluster(t)
	c.report(c.request(failedSecondDir, c.assignment(2, metadata.DirID{})))
	c.expect(2, "leader=1 isr=[1] elr=[] offline=false")
}

func TestReplacedDirectoryIsRefilledUnlessItHadTheOnlyCopy(t *testing.T) {
	c := newDirsCluster(t)
	replacement := metadata.LogDir{ID: metadata.DirID{3}}
	c.report(c.request(replacement))
	if c.report(c.request(replacement, c.assignment(2, replacement.ID))) {
		t.Error("the only copy was given up without an unclean election")
	}
	c.report(c.request(replacement, c.assignment(0, replacement.ID)))
	c.expect(0, "leader=2 isr=[2] elr=[] offline=false")

	elect := kmsg.NewPtrElectLeadersRequest()
	elect.Version, elect.ElectionType, elect.Topics = 2, 1, []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{2}}}
	c.apply(New(DefaultConfig()).ElectLeaders(c.image, elect).Records...)
	c.expect(2, "leader=1 isr=[1] elr=[] offline=false")
}

func TestStaleDirectoryReportsHaveNoEffect(t *testing.T) {
	c := newDirsCluster(t)
	moveOut := c.request(secondDir, c.assignment(1, secondDir.ID))
	if !c.report(moveOut) || !c.report(c.request(secondDir, c.assignment(1, metadata.DirID{}))) || c.report(moveOut) {
		t.Error("want a move, a move back, and no effect of a copy of the first request")
	}
	otherEpoch := c.assignment(1, secondDir.ID)
	otherEpoch.LeaderEpoch++
	for _, a := range []dirreport.Assignment{otherEpoch, c.assignment(1, metadata.DirID{8}), {Topic: dirsTopic, Index: 7}} {
		if c.report(c.request(failedSecondDir, a)) {
			t.Errorf("a report with %+v was applied", a)
		}
	}
}

func TestFirstReportOfAFullDirectoryMovesLeaders(t *testing.T) {
	c := &dirsCluster{T: t}
	both := []metadata.NodeID{1, 2}
	c.apply(&metadata.RegisterBroker{Node: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 1},
		&metadata.AddTopic{ID: dirsTopic, Name: "t", Configs: []metadata.Config{{Name: "min.insync.replicas", Value: "2"}}},
		&metadata.Partition{Topic: dirsTopic, Replicas: both, ISR: both, Leader: 1})
	c.report(&dirreport.Report{Dirs: []metadata.LogDir{{ID: firstDir.ID, Full: true}, secondDir}})
	c.expect(0, "leader=2 isr=[1 2] elr=[] offline=false")
}

func TestRegistrationReportsAFailedDirectory(t *testing.T) {
	c, controller := newDirsCluster(t), New(DefaultConfig())
	c.apply(controller.Fence(c.image, []metadata.NodeID{1}).Records...)
	req := &kmsg.BrokerRegistrationRequest{
		BrokerID: 1, IncarnationID: [16]byte{1}, Listeners: []kmsg.BrokerRegistrationRequestListener{{Host: "h", Port: 9092}},
	}
	wire.SetTagBytes(&req.UnknownTags, dirreport.Tag, c.request(failedSecondDir).Encode())
	c.apply(controller.RegisterBroker(c.image, req).Records...)
	c.expect(2, "leader=-1 isr=[] elr=[1] offline=true")
}
