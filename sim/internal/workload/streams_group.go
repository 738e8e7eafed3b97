package workload

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/streams"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/workloads"
)

// streamsWorkload runs a Kafka Streams application in a streams group.
type streamsWorkload struct {
	set *Set
	app streams.App
}

// streamsGroup returns the workload's settings, topics and callbacks for the phases of a run, or none if the run has no
// streams members.
func streamsGroup(s *Set) hooks {
	run := &s.Config
	if run.Streams.Members == 0 {
		return hooks{}
	}
	w := &streamsWorkload{set: s}
	clocksDrifted := s.Exempt.ExcusesStale
	violateHeld := func(_, format string, args ...any) { s.Check.Violate("a process holds a task once", format, args...) }
	// Active checks that no task is active on two members. Held checks that no two threads of one process hold the same
	// task, whether active or standby. Internal is only a template for the settings of the internal topics.
	w.app = streams.App{
		Timeout: cluster.Millis(run.MemberSessionMillis), Standbys: int(run.Streams.Standbys), Internal: s.NewTopic("", 0),
		Active: ownership.New(s.Check.Violate, clocksDrifted), Held: ownership.New(violateHeld, clocksDrifted), Count: s.Count,
		Redraws: run.Clients.Redraw == 1,
	}
	return hooks{
		settings: []metadata.Config{
			cluster.Setting("group.streams.session.timeout.ms", run.MemberSessionMillis),
			cluster.Setting("group.streams.heartbeat.interval.ms", cluster.HeartbeatMillis(run.MemberSessionMillis)),
			cluster.Setting("group.streams.initial.rebalance.delay.ms", run.MemberDelayMillis),
			cluster.Setting("group.streams.num.standby.replicas", run.Streams.Standbys),
		},
		topics:  []kafka.NewTopic{s.NewTopic(streams.Input, streams.InputPartitions)},
		prepare: w.prepare, start: w.start, verify: w.verify,
		count: func(counts map[string]int64) {
			counts["streams: task given"] = w.app.Active.Given
			counts["streams: commit accepted"] = w.app.Active.Committed
		},
	}
}

// prepare commits an offset in half of the runs, so that it precedes the group's other records in the log.
func (w *streamsWorkload) prepare() {
	if w.set.Kernel.Stream("streams offsets first").IntN(2) == 0 {
		w.command("offsets can be committed", streams.CommitRequest("", -1, 0))
	}
}

func (w *streamsWorkload) start() {
	s := w.set
	for i, name := range numberedNames("stream-thread", s.Config.Streams.Members) {
		conns := s.connect(i%len(s.Shared), streamsConnections+i, w.app.Timeout)
		s.background = append(s.background, w.app.AddMember(s.Kernel, conns, s.schedule.ForClient(name)))
	}
}

// verify requires the group to stabilize, and once its members are gone, to release its offsets and be deleted.
func (w *streamsWorkload) verify() {
	w.awaitStable()
	for _, m := range w.app.Members {
		m.Stop()
	}
	w.awaitRemoval()
}

// awaitStable waits until the members have a valid assignment, and StreamsGroupDescribe agrees with them.
func (w *streamsWorkload) awaitStable() {
	describe := &kmsg.StreamsGroupDescribeRequest{Groups: []string{streams.Group}}
	w.await("streams groups stabilize", driver.Pending(func() string {
		resp, err := w.set.send(kafka.CoordinatorOf(streams.Group), describe)
		if err != nil {
			return cmp.Or(w.app.Unsettled(), err.Error())
		}
		return cmp.Or(w.app.Unsettled(), w.app.Misdescribed(&resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0]))
	}))
}

// awaitRemoval waits until the stopped members have expired, and then deletes one offset and the group.
func (w *streamsWorkload) awaitRemoval() {
	const check = "an empty streams group is released"
	// Only an empty group accepts a commit without a member. The group then stays until its offsets are deleted.
	for partition := range int32(2) {
		w.command(check, streams.CommitRequest("", -1, partition))
	}
	first := history.Partition{Topic: streams.Input}
	deleteOffset := kafka.DeleteCommittedRequest(workloads.DeleteCommitted{Group: streams.Group, Partition: first})
	w.command(check, deleteOffset)
	deleteGroup := kafka.DeleteCommittedRequest(workloads.DeleteCommitted{Group: streams.Group, Whole: true})
	w.command(check, deleteGroup, kerr.GroupIDNotFound) // the attempt that deletes the group may get no response
}

// command repeats a request to the group's coordinator until it succeeds, or fails with one of some errors.
func (w *streamsWorkload) command(check string, req kmsg.Request, ignored ...error) {
	w.await(check, func() error {
		_, err := w.set.send(kafka.CoordinatorOf(streams.Group), req)
		return driver.Ignore(err, ignored...)
	})
}

// await repeats an attempt until it succeeds, and otherwise reports a violation of check.
func (w *streamsWorkload) await(check string, attempt func() error) {
	s := w.set
	if err := s.poll(cluster.HealLimit+2*w.app.Timeout, attempt); err != nil && !s.LivenessWaived() {
		s.Check.Violate(check, "%v", err)
	}
}
