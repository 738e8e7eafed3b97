package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

// This suite covers the APIs of the share coordinator, which only brokers send.

func init() {
	register(d.Suite{Name: "share-state", Weight: 2, Run: runShareState, Rules: shareStateRules()})
}

// Situations of the share state suite.
const (
	situationEmptyStateKey = "the group id of a share partition is empty"
	situationUnknownTopic  = "the topic of a share partition does not exist"
	situationDeposedLeader = "an earlier leader uses a share partition, which may have been reset since"
)

func shareStateRules() (rules []d.Rule) {
	// The five APIs have consecutive keys.
	for key := kmsg.InitializeShareGroupState; key <= kmsg.ReadShareGroupStateSummary; key++ {
		rules = append(rules, d.Rule{Name: "share-state", Field: key.Name() + ".Topics", Kafka: d.Absent, When: inSituation(situationEmptyStateKey), Rare: true})
	}
	for _, api := range []string{"ReadShareGroupState", "WriteShareGroupState"} {
		rules = append(rules, d.Rule{Name: "share-state", Field: api + ".Topics.Partitions.ErrorCode", Kafka: "INVALID_REQUEST", Pawl: "UNKNOWN_TOPIC_OR_PARTITION",
			When: inSituation(situationUnknownTopic)},
			d.Rule{Name: "share-state", Field: api + ".Topics.Partitions.ErrorCode", Kafka: "NONE", Pawl: "FENCED_LEADER_EPOCH",
				When: inSituation(situationDeposedLeader), Diverges: true, Rare: true})
	}
	return append(rules, d.Rule{Name: "share-state", Field: "ReadShareGroupStateSummary.Topics.Partitions.LeaderEpoch", Kafka: "0", Pawl: "1"})
}

// runShareState sends 100 requests for the state of one share partition, as its group coordinator and its leaders
// would, some of them stale. The state batches do not overlap, since the brokers merge those by different rules.
func runShareState(s *d.Sequence) {
	topic := createLog(s, "t", 1)
	var startOffset, endOffset int64
	latestStateEpoch := int32(1)
	var roll int // selects the API; the first request initializes
	for range 100 {
		group, id, partition := s.Name("a:b"), topic.ID, int32(0)
		stateEpoch, leaderEpoch := latestStateEpoch, int32(1)
		s.Situation = ""
		switch unusual := s.IntN(40); {
		case roll < 15 && unusual > 2: // a valid initialization
			latestStateEpoch++
			stateEpoch = latestStateEpoch
		case unusual == 0:
			group, s.Situation = "", situationEmptyStateKey
		case unusual == 1:
			id, s.Situation = [16]byte{0xab}, situationUnknownTopic
		case unusual == 2:
			partition = -1
		case unusual == 3:
			stateEpoch = 0
		case unusual == 4:
			leaderEpoch, s.Situation = 0, situationDeposedLeader
		}
		var req kmsg.Request
		switch {
		case roll < 15:
			req = &kmsg.InitializeShareGroupStateRequest{GroupID: group, Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
				TopicID: id, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{Partition: partition, StateEpoch: stateEpoch, StartOffset: startOffset}},
			}}}
		case roll < 50:
			startOffset += s.Int64N(3)
			first := max(startOffset, endOffset) + s.Int64N(3)
			endOffset = first + 1 + s.Int64N(4)
			batch := kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
				FirstOffset: first, LastOffset: endOffset - 1, DeliveryState: d.Pick[int8](s, 0, 2, 4), DeliveryCount: 1 + int16(s.IntN(3)),
			}
			req = &kmsg.WriteShareGroupStateRequest{GroupID: group, Topics: []kmsg.WriteShareGroupStateRequestTopic{{
				TopicID: id, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{
					Partition: partition, StateEpoch: stateEpoch, LeaderEpoch: leaderEpoch, StartOffset: startOffset, DeliveryCompleteCount: s.Int32N(4),
					StateBatches: []kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{batch},
				}},
			}}}
		case roll < 75:
			req = &kmsg.ReadShareGroupStateRequest{GroupID: group, Topics: []kmsg.ReadShareGroupStateRequestTopic{{
				TopicID: id, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: partition, LeaderEpoch: leaderEpoch}},
			}}}
		case roll < 94:
			req = &kmsg.ReadShareGroupStateSummaryRequest{GroupID: group, Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{
				TopicID: id, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: partition, LeaderEpoch: leaderEpoch}},
			}}}
		default:
			req = &kmsg.DeleteShareGroupStateRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupStateRequestTopic{{
				TopicID: id, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: partition}},
			}}}
		}
		req.SetVersion(s.Version(kmsg.Key(req.Key()), 0))
		s.Send(req)
		roll = s.IntN(100)
	}
}
