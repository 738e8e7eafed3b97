package script

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// holdTime is a delay that outlasts a few metadata changes, but no timeout.
const holdTime = 300 * time.Millisecond

// deleteDuringISRChange deletes the first of several topics in an AlterPartition request, and then loses the request.
func deleteDuringISRChange(e *env) {
	bootWithShortLag(e)
	for i := range 4 {
		e.create(fmt.Sprint(topic, i), 1, 2, 3)
	}
	e.stop(3)
	e.settle()
	var held *kmsg.AlterPartitionRequest
	var heldConn simnet.ConnID
	e.BeforePeerSend = func(conn simnet.ConnID, req kmsg.Request) {
		if r, ok := req.(*kmsg.AlterPartitionRequest); ok && held == nil && len(r.Topics) > 1 {
			held, heldConn = r, conn
			e.hold(conn)
		}
	}
	e.start(3)
	e.await("the follower catches up", func() bool { return held != nil || !slices.ContainsFunc(e.Machines, e.isUnsettled) })
	if held != nil {
		t, _ := e.image().TopicByID(held.Topics[0].TopicID)
		e.request(1, kafka.DeleteTopicRequest(t.Name))
		e.RunFor(commitTime)
		e.Net.Reset(heldConn)
	}
	e.settle()
}

// moveEmptiedLog asks a replica for the end of a leader epoch of which it never had a record (KIP-320).
func moveEmptiedLog(e *env) {
	e.boot(2, 1)
	e.create(topic, 1, 1)
	e.produce(acksAll, message{})
	query := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	query.LeaderEpoch = int32(e.partition().LeaderEpoch)
	e.Check.Deleting(firstPartition, 1)
	e.request(1, kafka.DeleteRecordsRequest(firstPartition, 1, waitLimit))
	req := kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{query},
	}}}
	e.request(1, reassignment(1, 2))
	e.settle()
	e.request(2, new(req), kerr.NotLeaderForPartition)
	e.request(1, reassignment(2))
	e.await("the new replica leads", func() bool { return e.replica(2).Leads })
	for range 2 { // without and with a record of a later epoch
		resp := e.request(2, new(req)).(*kmsg.OffsetForLeaderEpochResponse)
		e.requireEqual("the end of the epoch", resp.Topics[0].Partitions[0].EndOffset, 1)
		e.produce(acksAll, message{})
	}
}

// delayProgress delays node 3's report of a batch until its leader has replaced that batch and leads again.
func delayProgress(e *env) {
	e.boot(4, 1)
	e.create(topic, 1, 2, 3, 4)
	e.produce(acksAll, message{})
	e.RunFor(commitTime)
	e.block(3, 4)
	unblock := e.block(2, 4)
	e.Net.Block(e.Machine(3).Host(), e.Machine(2).Host()) // its pending fetch still gets the batch
	e.produce(1, message{})
	e.RunFor(commitTime)
	e.Net.Block(e.Machine(2).Host(), e.Machine(3).Host())
	e.elect(4, 2, 3)
	e.produce(1, message{})
	unblock()
	e.RunFor(holdTime)
	e.elect(2, 3, 4)
	e.Net.Unblock(e.Machine(3).Host(), e.Machine(2).Host())
	e.never(holdTime, "a batch that node 3 lacks is committed", func() bool { return e.replica(2).HighWatermark > 1 })
}

// hold delays the requests of a connection between nodes.
func (e *env) hold(conn simnet.ConnID) {
	e.MarkDisturbed(holdTime)
	e.Net.Hold(conn, simnet.Dialer, holdTime)
}

// elect reorders the replicas, and waits until the first leads.
func (e *env) elect(replicas ...node) {
	// Another protocol may have removed the replica from the ISR by now, which breaks no promise.
	const check = "a script can move the leadership"
	e.under(check, func() {
		e.request(1, reassignment(replicas...))
		e.request(1, election(kafka.Preferred))
		e.await("the preferred replica leads", func() bool { return e.replica(replicas[0]).Leads })
	})
}
