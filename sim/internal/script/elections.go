package script

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
)

const preferred, unclean = 0, 1 // the types of election

func election(kind int8) kmsg.Request {
	return &kmsg.ElectLeadersRequest{
		TimeoutMillis: timeoutMillis, ElectionType: kind, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0}}},
	}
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
	e.request(1, election(preferred), kerr.PreferredLeaderNotAvailable)
	e.request(1, election(unclean), kerr.ElectionNotNeeded)
	e.kill(3)
	e.settle()
	e.request(1, election(unclean), kerr.EligibleLeadersNotAvailable)
	listed := e.request(1, &kmsg.MetadataRequest{}, kerr.LeaderNotAvailable).(*kmsg.MetadataResponse)
	e.requireEqual("the number of listed brokers", len(listed.Brokers), 1)
	e.requireEqual("the offline replicas", listed.Topics[0].Partitions[0].OfflineReplicas, []int32{2, 3})

	e.configure(topic, allowUnclean, "false")
	e.configure(allBrokers, allowUnclean, "true")
	e.start(2)
	leads := func() bool { return e.replica(2).Leads }
	e.never(time.Second, "the stale replica was elected", leads)
	e.request(1, election(preferred), kerr.PreferredLeaderNotAvailable)
	e.Check.AllowUncleanElection(history.Partition{Topic: topic})
	if e.oneIn(3) {
		e.request(1, election(unclean))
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
