package partition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage/record"
)

// Full fetches from an old connection arrive after the follower has caught up with an idle partition.
func TestGeneratedLateReportsOfACorruptLog(t *testing.T) {
	statetest.Check(t, 1, func(c *statetest.Case) {
		f := newForks(c, false, "delete")
		f.writeSome()
		n, end := f.leader, f.leader.log.end()
		fetch := func(peer metadata.NodeID, sessionID, sessionEpoch int32, offset record.Offset) *wire.FetchResponse {
			req := kmsg.NewPtrFetchRequest()
			req.Version, req.SessionID, req.SessionEpoch, req.ReplicaState.Epoch = 17, sessionID, sessionEpoch, 1
			if sessionEpoch == 0 {
				p := kmsg.NewFetchRequestTopicPartition()
				p.FetchOffset, p.CurrentLeaderEpoch, p.LastFetchedEpoch = int64(offset), int32(f.state.LeaderEpoch), int32(f.state.LeaderEpoch)
				req.Topics = []kmsg.FetchRequestTopic{{TopicID: clusterTopic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
			}
			n.out.Replies = nil
			n.table.Fetch(wire.Caller{Conn: uint64(peer)}, &wire.Request{Body: req, Peer: peer}, n.at, &n.out)
			n.run()
			return n.out.Replies[0].Response.Body.(*wire.FetchResponse)
		}
		current, bystander := fetch(2, 0, 0, end).SessionID, fetch(3, 0, 0, end).SessionID
		fetch(2, current, 1, end) // leaves the partition idle

		isCorrupt := false
		for range 1 + c.IntN(3) {
			offset := statetest.Pick(c, end, corruptLogOffset)
			isCorrupt = isCorrupt || offset == corruptLogOffset
			fetch(2, 0, 0, offset)
		}
		c.Reached("late report", isCorrupt)
		if fetch(2, current, 2, end).ErrorCode != wire.CodeNone {
			c.Require(isCorrupt, "the session ends without a report of a corrupt log")
			fetch(2, 0, 0, end)
		}
		c.Require(n.partition().Replica.MayStream(2), "the leader has no proof that the follower has replaced its log")
		c.Require(fetch(3, bystander, 1, end).ErrorCode == wire.CodeNone, "another follower loses its session")
	}, "late report")
}
