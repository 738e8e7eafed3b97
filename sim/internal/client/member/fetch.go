package member

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// fetch fetches a random owned partition. If the member uses fetch sessions (m.fetcher is set), it fetches all owned
// partitions that have the same leader as that one. The fetch does not wait for records, and its response is ignored
// if the member has restarted meanwhile (m.incarnation has changed).
func (m *Member) fetch() {
	// The member may own partitions of several topics, but reads only the first topic, m.cfg.Topic.
	owned := kafka.OfFirstTopic(m.owned)
	if len(owned) == 0 {
		return
	}
	p := owned[m.rng.IntN(len(owned))]
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 64 << 10
	if m.fetcher != nil {
		m.fetchInSession(m.cluster.Leader(m.partition(p)), req)
		return
	}
	req.Topics = []kmsg.FetchRequestTopic{{Topic: m.cfg.Topic, Partitions: []kmsg.FetchRequestTopicPartition{m.fetchEntry(p)}}}
	incarnation := m.incarnation
	m.cluster.SendToLeader(m.partition(p), nil, req, func(resp kmsg.Response, err error) {
		if got := kafka.FetchedPartition(resp); got != nil && err == nil && incarnation == m.incarnation {
			m.consume(got)
		}
	})
}

// fetchInSession fetches the owned partitions that a node leads, unless a fetch to that node is in flight. It
// starts a lookup for each partition whose leader is unknown. node may be -1, and then nothing is fetched.
func (m *Member) fetchInSession(node int, req *kmsg.FetchRequest) {
	var want []kmsg.FetchRequestTopicPartition
	for _, p := range kafka.OfFirstTopic(m.owned) {
		leader := m.cluster.Leader(m.partition(p))
		if leader < 0 {
			m.cluster.LookUpLeader(m.partition(p))
		} else if leader == node {
			want = append(want, m.fetchEntry(p))
		}
	}
	if len(want) == 0 || m.fetcher.Busy(node) {
		return
	}
	incarnation := m.incarnation
	m.fetcher.Fetch(node, req, want, func(parts []kmsg.FetchResponseTopicPartition, err error) {
		if err != nil || incarnation != m.incarnation {
			return
		}
		for i := range parts {
			m.consume(&parts[i])
		}
	})
}

func (m *Member) partition(p int32) history.Partition {
	return history.Partition{Topic: m.cfg.Topic, Index: p}
}

// fetchEntry returns the entry of a Fetch request that reads a partition from the member's
// position.
func (m *Member) fetchEntry(p int32) kmsg.FetchRequestTopicPartition {
	part := kafka.FetchEntry(p, record.Offset(m.positions[p]), 4<<10)
	if m.fetcher != nil {
		part.CurrentLeaderEpoch = m.cluster.LeaderEpoch(m.partition(p))
	}
	return part
}

// consume advances the member's position by one record. The records themselves are ignored,
// since only ownership and commits are checked here.
func (m *Member) consume(got *kmsg.FetchResponseTopicPartition) {
	p := got.Partition
	m.cluster.InvalidateLeaderOn(m.partition(p), got.ErrorCode)
	if got.ErrorCode == 0 && got.HighWatermark > m.positions[p] {
		m.positions[p]++ // one record per fetch
	} else if got.ErrorCode == kafka.CodeOffsetOutOfRange {
		m.positions[p] = max(m.positions[p], got.LogStartOffset)
	}
}
