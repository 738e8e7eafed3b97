package member

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// read fetches a random owned partition. With a fetch session it fetches all owned partitions that have the
// same leader as that one. The fetch does not wait for records, and its response is ignored if the member
// has restarted meanwhile (m.incarnation has changed).
func (m *Member) read() {
	owned := kafka.OfFirstTopic(m.owned)
	if len(owned) == 0 {
		return
	}
	p := owned[m.rng.IntN(len(owned))]
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = -1, 0, 0, 64<<10, -1
	if m.fetcher != nil {
		m.readAll(m.fast.Leader(m.part(p)), req)
		return
	}
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = m.cfg.Topic
	topic.Partitions = append(topic.Partitions, m.fetchEntry(p))
	req.Topics = append(req.Topics, topic)
	incarnation := m.incarnation
	m.fast.AskLeader(m.part(p), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.FetchResponse)
		if !ok || err != nil || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 || incarnation != m.incarnation {
			return
		}
		m.consume(&r.Topics[0].Partitions[0])
	})
}

// readAll fetches the owned partitions that a node leads, unless a fetch to that node is in flight. It
// starts a lookup for each partition whose leader is unknown. node may be -1, and then nothing is fetched.
func (m *Member) readAll(node int, req *kmsg.FetchRequest) {
	var want []kmsg.FetchRequestTopicPartition
	for _, p := range kafka.OfFirstTopic(m.owned) {
		leader := m.fast.Leader(m.part(p))
		if leader < 0 {
			m.fast.Learn(m.part(p))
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

func (m *Member) part(p int32) history.Partition {
	return history.Partition{Topic: m.cfg.Topic, Index: p}
}

// fetchEntry returns the entry of a Fetch request that reads a partition from the member's
// position.
func (m *Member) fetchEntry(p int32) kmsg.FetchRequestTopicPartition {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes, part.CurrentLeaderEpoch = p, m.positions[p], 4<<10, -1
	if m.fetcher != nil {
		part.CurrentLeaderEpoch = m.fast.Epoch(m.part(p))
	}
	return part
}

// consume advances the member's position by one record. The records themselves are ignored,
// since only ownership and commits are checked here.
func (m *Member) consume(got *kmsg.FetchResponseTopicPartition) {
	p := got.Partition
	if _, moved := kafka.Classify(got.ErrorCode); moved {
		m.fast.Moved(m.part(p))
	}
	if got.ErrorCode == 0 && got.HighWatermark > m.positions[p] {
		m.positions[p]++ // one record per fetch
	} else if got.ErrorCode == kafka.CodeOutOfRange {
		m.positions[p] = max(m.positions[p], got.LogStartOffset)
	}
}
