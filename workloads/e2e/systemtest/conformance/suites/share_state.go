package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite covers the APIs of the share coordinator, which only brokers send. It sends the same requests to Kafka
// and to pawl, and a rule must explain each difference between their responses.

func init() {
	register(d.Suite{Name: "share-state", Weight: 2, Run: runShareState, Rules: shareStateRules()})
}

// A situation labels a request with what a rule cannot infer from the request alone.
const (
	situationEmptyStateKey = "the group id of a share partition is empty"
	situationUnknownTopic  = "the topic of a share partition does not exist"
	situationDeposedLeader = "an earlier leader uses a share partition, which may have been reset since"
)

// shareStateRules returns the known differences between Kafka and pawl.
// A Rare rule need not match in every full run. Diverges ends the sequence of requests, because the brokers' states
// then differ.
func shareStateRules() (rules []d.Rule) {
	// The five APIs have consecutive keys.
	for key := kmsg.InitializeShareGroupState; key <= kmsg.ReadShareGroupStateSummary; key++ {
		rules = append(rules, d.Rule{Name: "share-state", Field: key.Name() + ".Topics", Kafka: d.Absent,
			When: inSituation(situationEmptyStateKey), Rare: true})
	}
	for _, api := range []string{"ReadShareGroupState", "WriteShareGroupState"} {
		errorCode := api + ".Topics.Partitions.ErrorCode"
		rules = append(rules,
			d.Rule{Name: "share-state", Field: errorCode, Kafka: "INVALID_REQUEST", Pawl: "UNKNOWN_TOPIC_OR_PARTITION",
				When: inSituation(situationUnknownTopic)},
			d.Rule{Name: "share-state", Field: errorCode, Kafka: "NONE", Pawl: "FENCED_LEADER_EPOCH",
				When: inSituation(situationDeposedLeader), Diverges: true, Rare: true})
	}
	// pawl keeps the leader epoch when a share partition is reset, so that an earlier leader stays fenced.
	return append(rules, d.Rule{
		Name:  "share-state",
		Field: "ReadShareGroupStateSummary.Topics.Partitions.LeaderEpoch",
		Kafka: "0",
		Pawl:  "1",
	})
}

// shareStateClient plays the group coordinator and the leaders of one share partition.
type shareStateClient struct {
	*d.Sequence
	topic       d.Topic
	stateEpoch  int32 // of the last valid initialization
	startOffset int64
	endOffset   int64 // the offset after the last state batch
}

// shareStateTarget is the share partition that a request names, and the epochs that its sender claims.
type shareStateTarget struct {
	group                   string
	topicID                 [16]byte
	partition               int32
	stateEpoch, leaderEpoch int32
}

// runShareState sends 100 requests for the state of one share partition, some of them stale or invalid.
func runShareState(s *d.Sequence) {
	c := &shareStateClient{Sequence: s, topic: createLog(s, "t", 1), stateEpoch: 1}
	roll := 0 // selects the API; the first request initializes
	for range 100 {
		initializes := roll < 15
		target := c.randomTarget(initializes)
		var req kmsg.Request
		switch {
		case initializes:
			req = target.initializeRequest(c.startOffset)
		case roll < 50:
			req = c.writeRequest(target)
		case roll < 75:
			req = target.readRequest()
		case roll < 94:
			req = target.summaryRequest()
		default:
			req = target.deleteRequest()
		}
		req.SetVersion(s.Version(kmsg.Key(req.Key()), 0))
		s.Send(req)
		roll = s.IntN(100)
	}
}

// randomTarget returns the target of the next request, in which one field is sometimes invalid or stale. It sets
// the situation by which a rule recognizes that request.
func (c *shareStateClient) randomTarget(initializes bool) shareStateTarget {
	// Any higher draw leaves the target valid.
	const (
		emptyGroup = iota
		unknownTopic
		negativePartition
		staleStateEpoch
		staleLeaderEpoch
	)
	t := shareStateTarget{group: c.Name("a:b"), topicID: c.topic.ID, stateEpoch: c.stateEpoch, leaderEpoch: 1}
	c.Situation = ""
	switch fault := c.IntN(40); {
	case fault == emptyGroup:
		t.group = ""
		c.Situation = situationEmptyStateKey
	case fault == unknownTopic:
		t.topicID = [16]byte{0xab}
		c.Situation = situationUnknownTopic
	case fault == negativePartition:
		t.partition = -1
	case initializes: // never with a stale epoch
		c.stateEpoch++
		t.stateEpoch = c.stateEpoch
	case fault == staleStateEpoch:
		t.stateEpoch = 0
	case fault == staleLeaderEpoch:
		t.leaderEpoch = 0
		c.Situation = situationDeposedLeader
	}
	return t
}

// writeRequest may advance the start offset, and adds one state batch. The batches do not overlap, since the
// brokers merge overlapping ones by different rules.
func (c *shareStateClient) writeRequest(t shareStateTarget) kmsg.Request {
	const available, acknowledged, archived = 0, 2, 4 // delivery states
	c.startOffset += c.Int64N(3)
	first := max(c.startOffset, c.endOffset) + c.Int64N(3)
	c.endOffset = first + 1 + c.Int64N(4)
	batch := kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
		FirstOffset:   first,
		LastOffset:    c.endOffset - 1,
		DeliveryState: d.Pick[int8](c.Sequence, available, acknowledged, archived),
		DeliveryCount: 1 + int16(c.IntN(3)),
	}
	return &kmsg.WriteShareGroupStateRequest{GroupID: t.group, Topics: []kmsg.WriteShareGroupStateRequestTopic{{
		TopicID: t.topicID,
		Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{
			Partition:             t.partition,
			StateEpoch:            t.stateEpoch,
			LeaderEpoch:           t.leaderEpoch,
			StartOffset:           c.startOffset,
			DeliveryCompleteCount: c.Int32N(4),
			StateBatches:          []kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{batch},
		}},
	}}}
}

func (t shareStateTarget) initializeRequest(startOffset int64) kmsg.Request {
	return &kmsg.InitializeShareGroupStateRequest{GroupID: t.group, Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
		TopicID: t.topicID,
		Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{
			{Partition: t.partition, StateEpoch: t.stateEpoch, StartOffset: startOffset},
		},
	}}}
}

func (t shareStateTarget) readRequest() kmsg.Request {
	return &kmsg.ReadShareGroupStateRequest{GroupID: t.group, Topics: []kmsg.ReadShareGroupStateRequestTopic{{
		TopicID:    t.topicID,
		Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: t.partition, LeaderEpoch: t.leaderEpoch}},
	}}}
}

func (t shareStateTarget) summaryRequest() kmsg.Request {
	return &kmsg.ReadShareGroupStateSummaryRequest{GroupID: t.group, Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{
		TopicID:    t.topicID,
		Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: t.partition, LeaderEpoch: t.leaderEpoch}},
	}}}
}

func (t shareStateTarget) deleteRequest() kmsg.Request {
	return &kmsg.DeleteShareGroupStateRequest{GroupID: t.group, Topics: []kmsg.DeleteShareGroupStateRequestTopic{{
		TopicID:    t.topicID,
		Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: t.partition}},
	}}}
}
