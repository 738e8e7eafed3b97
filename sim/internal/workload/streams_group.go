package workload

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/streams"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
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
	}
	return hooks{
		settings: []metadata.Config{
			cluster.Setting("group.streams.session.timeout.ms", run.MemberSessionMillis),
			cluster.Setting("group.streams.heartbeat.interval.ms", heartbeatMillis(run.MemberSessionMillis)),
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
		w.awaitCommit("offsets can be committed", 0)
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
	// Below this feature level the cluster does not support streams groups.
	if w.set.Check.Newest().FeatureLevel() >= metadata.LevelQueues {
		w.awaitStable()
	}
	for _, m := range w.app.Members {
		m.Stop()
	}
	w.awaitRemoval()
}

// awaitStable waits until the members have a valid assignment, and StreamsGroupDescribe agrees with them.
func (w *streamsWorkload) awaitStable() {
	describe := &kmsg.StreamsGroupDescribeRequest{Groups: []string{streams.Group}}
	misdescribed := func(resp kmsg.Response) string {
		return w.app.Misdescribed(&resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0])
	}
	w.await("streams groups stabilize", func() string {
		described := w.attempt(describe, misdescribed)
		return cmp.Or(w.app.Unsettled(), described)
	})
}

// awaitRemoval waits until the stopped members have expired, and then deletes one offset and the group.
func (w *streamsWorkload) awaitRemoval() {
	const check = "an empty streams group is released"
	// Only an empty group accepts a commit without a member. The group then stays until its offsets are deleted.
	for partition := range int32(2) {
		w.awaitCommit(check, partition)
	}
	first := history.Partition{Topic: streams.Input}
	deleteOffset := kafka.DeleteCommittedRequest(workloads.DeleteCommitted{Group: streams.Group, Partition: first})
	w.await(check, func() string { return w.attempt(deleteOffset, nil) })
	deleteGroup := kafka.DeleteCommittedRequest(workloads.DeleteCommitted{Group: streams.Group, Whole: true})
	w.await(check, func() string {
		// The attempt that deletes the group may get no response.
		if failure := w.attempt(deleteGroup, nil); failure != attemptError(deleteGroup, kafka.CodeGroupNotFound) {
			return failure
		}
		return ""
	})
}

// awaitCommit repeats an offset commit without a member id until it succeeds.
func (w *streamsWorkload) awaitCommit(check string, partition int32) {
	w.await(check, func() string { return w.attempt(streams.CommitRequest("", -1, partition), nil) })
}

// await polls until pending returns "", and otherwise reports a violation of check.
func (w *streamsWorkload) await(check string, pending func() string) {
	s := w.set
	if problem := s.Poll(cluster.HealLimit+2*w.app.Timeout, pending); problem != "" && !s.LivenessWaived() {
		s.Check.Violate(check, "%s", problem)
	}
}

// attempt sends a request to the group's coordinator. It returns why that failed, or else what inspect, if
// it is not nil, says about the response.
func (w *streamsWorkload) attempt(req kmsg.Request, inspect func(kmsg.Response) string) string {
	s := w.set
	failure, done := "no response", false
	s.Probe.SendToCoordinator(streams.Group, req, func(resp kmsg.Response, err error) {
		done = true
		switch {
		case err != nil:
			failure = err.Error()
		case len(kafka.ErrorCodes(resp)) > 0:
			s.Probe.InvalidateCoordinator(streams.Group)
			failure = attemptError(req, kafka.ErrorCodes(resp)[0])
		case inspect != nil:
			failure = inspect(resp)
		default:
			failure = ""
		}
	})
	s.RunUntil(cluster.HealLimit, func() bool { return done })
	return failure
}

func attemptError(req kmsg.Request, code int16) string {
	return fmt.Sprintf("%s: %s", kmsg.NameForKey(req.Key()), kafka.CodeName(code))
}
