package script

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func election(kind int8) kmsg.Request {
	return kafka.ElectRequest(firstPartition, kind, cluster.Millis(timeoutMillis))
}

// electStaleReplica leaves only a replica that lacks a record. It must lead once that is allowed, and no sooner.
func electStaleReplica(e *env) {
	const allowUnclean = "unclean.leader.election.enable"
	e.config.RebalanceSeconds = 1 // also the interval of unclean elections
	e.boot(3, 1)
	e.create(topic, 1, 2, 3)
	e.produce(acksAll, message{})
	e.stop(2)
	e.settle()
	e.produce(acksAll, message{})
	e.request(1, election(kafka.Preferred), kerr.PreferredLeaderNotAvailable)
	e.request(1, election(kafka.Unclean), kerr.ElectionNotNeeded)
	e.kill(3)
	e.settle()
	e.request(1, election(kafka.Unclean), kerr.EligibleLeadersNotAvailable)
	listed := e.request(1, &kmsg.MetadataRequest{}, kerr.LeaderNotAvailable).(*kmsg.MetadataResponse)
	e.requireEqual("the number of listed brokers", len(listed.Brokers), 1)
	e.requireEqual("the offline replicas", listed.Topics[0].Partitions[0].OfflineReplicas, []int32{2, 3})

	e.configure(topic, allowUnclean, "false")
	e.configure(allBrokers, allowUnclean, "true")
	e.start(2)
	leads := func() bool { return e.replica(2).Leads }
	e.never(time.Second, "the stale replica was elected", leads)
	e.request(1, election(kafka.Preferred), kerr.PreferredLeaderNotAvailable)
	e.Check.AllowUncleanElection(history.Partition{Topic: topic})
	if e.oneIn(3) {
		e.request(1, election(kafka.Unclean))
	} else {
		e.configure(topic, allowUnclean, pick(e.rng, "true", ""))
	}
	e.await("the stale replica leads", leads)
	for offset := range e.rng.IntN(3) {
		e.requireEqual("the next offset", e.produce(acksAll, message{valueBytes: 1}).BaseOffset, 1+offset)
	}
	e.start(3)
	e.settle()
	e.requireEqual("the former leader's log end", e.replica(3).LogEnd, e.replica(2).LogEnd)
}

// electMostAdvanced leaves only two followers, of which one has more records. An unclean election must choose that one.
func electMostAdvanced(e *env) {
	quorumCommit, automatic := e.oneIn(2), e.oneIn(2)
	behind := pick[node](e.rng, 3, 4)
	ahead := 7 - behind
	e.config.MinISR = 1
	e.boot(4, 1, cluster.Setting("pawl.recovery.wait.ms", -1))
	e.create(topic, 1, 2, 3, 4)
	e.configure(topic, "unclean.leader.election.enable", fmt.Sprint(automatic))
	e.Check.AllowUncleanElection(firstPartition)
	e.produce(acksAll, message{})
	if quorumCommit {
		e.Config.Commit = swarm.QuorumByDefault
		e.configure(topic, metadata.CommitConfig, "quorum")
		e.await("the leader declares", func() bool { return e.partition().Quorum.Active() })
		e.settle()
	}
	e.kill(behind)
	e.produce(acksAll, message{})
	e.kill(ahead)
	if !quorumCommit {
		e.settle() // the leader is the only eligible replica
	}
	isActive := func(n node) bool {
		b, _ := e.image().Broker(n)
		return b.Active()
	}
	// The leader fails before or after the followers return.
	if !quorumCommit && e.oneIn(2) {
		e.block(2, 3, 4)
	} else {
		e.kill(2)
		e.settle()
	}
	e.start(behind, ahead)
	e.await("the followers return", func() bool { return isActive(behind) && isActive(ahead) })
	if isActive(2) {
		e.kill(2)
		e.await("the leader is fenced", func() bool { return !isActive(2) })
	}
	if !automatic {
		e.request(1, election(kafka.Unclean))
	}
	e.await("a leader is elected", func() bool { return e.partition().Leader != metadata.NoNode })
	e.requireEqual("the leader", e.partition().Leader, ahead)
	e.settle()
	e.requireEqual("the other follower's log end", e.replica(behind).LogEnd, 2)
}
