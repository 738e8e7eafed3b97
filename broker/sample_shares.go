package broker

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// sampleShares summarizes the share partitions that this node leads.
func (n *Node) sampleShares() telemetry.Shares {
	sample := n.ShareSample()
	stats := &sample.Stats
	s := telemetry.Shares{
		Sessions: sample.Sessions, Acquired: stats.Acquired, Redelivered: stats.Redelivered,
		Accepted: stats.Accepted, Released: stats.Released, Rejected: stats.Rejected,
		Expired: stats.LocksExpired, Exhausted: stats.Exhausted, DeadLetters: stats.DeadLetters, OversizedDeadLetters: stats.DeadLettersOversized,
		DeadLetterFailures: stats.DeadLetterFailures, StateWriteFailures: stats.StateWriteFailures, SessionsRejected: stats.SessionsRejected,
	}
	for _, p := range sample.Partitions {
		s.Locked += p.Acquired
		s.PendingDeadLetters += p.PendingDeadLetters
		if p.DeadLetterError != "" {
			s.Blocked = append(s.Blocked, telemetry.BlockedDeadLetters{
				Group: p.Group, Topic: p.Topic, Partition: p.Partition, Records: p.PendingDeadLetters,
				DeadLetterTopic: p.DeadLetterTopic, Cause: p.DeadLetterError, NextStep: p.DeadLetterRemedy,
			})
		}
	}
	return s
}

// sampleShareGroups returns the progress of the share groups, in the form of committed offsets: a partition's start
// offset plus the number of finished records after it. It asks the share coordinator, because a leader forgets a
// share partition when its consumers stop, which is when its lag matters most.
func (n *Node) sampleShareGroups() (groups []telemetry.Group) {
	image := n.Image()
	offsets := map[string][]telemetry.GroupOffset{} // by group
	n.ShareStores(func(_ storage.LogID, _ record.LeaderEpoch, store *ShareStore) {
		for key, state := range store.All() {
			if topic, exists := image.LiveTopicByID(key.TopicID); exists && state.StartOffset >= 0 {
				offsets[key.Group] = append(offsets[key.Group], telemetry.GroupOffset{
					Topic: topic.Name, Partition: key.Partition, CommitMillis: int64(state.WrittenAt),
					Offset: int64(state.StartOffset) + int64(max(state.DeliveryCompleteCount, 0)),
				})
			}
		}
	})
	for _, id := range slices.Sorted(maps.Keys(offsets)) {
		//pawl:total-order a share partition belongs to one shard
		slices.SortFunc(offsets[id], func(a, b telemetry.GroupOffset) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		groups = append(groups, telemetry.Group{ID: id, Share: true, Offsets: offsets[id]})
	}
	return groups
}
