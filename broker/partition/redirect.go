package partition

// Errors about leadership name the current leader (KIP-951), which saves the
// client a Metadata request.

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/protocol/listeners"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// isStaleLeaderError reports whether err means that the client's leader is stale.
func isStaleLeaderError(err error) bool {
	return errors.Is(err, replica.ErrNotLeader) || errors.Is(err, replica.ErrFencedEpoch)
}

// leaderOf returns a partition's leader as far as this broker knows. p is the local replica, or nil if there is none.
// The partition is then looked up in the metadata by topic name or, if name is empty, by topic id.
func (c *catalog) leaderOf(p *Partition, id metadata.TopicID, name string, index int32) (metadata.NodeID, record.LeaderEpoch) {
	if p != nil {
		return p.replica.Leader(), p.replica.Epoch()
	}
	if name != "" {
		known, ok := c.image.Topic(name)
		if !ok {
			return metadata.NoNode, record.NoEpoch
		}
		id = known.ID
	}
	if state, ok := c.image.Partition(id, index); ok {
		return state.Leader, state.LeaderEpoch
	}
	return metadata.NoNode, record.NoEpoch
}

// addLeader adds the current leader to a failed read.
func (pr *partitionReader) addLeader(res *readResult, err error, e *session.Entry, version int16) {
	if version < fetchLeaderVersion || !isStaleLeaderError(err) {
		return
	}
	leader, epoch := pr.table.leaderOf(res.partition, e.Topic().ID, e.Topic().Name, e.Index())
	if leader == metadata.NoNode || leader == pr.table.node.Self {
		return
	}
	// FetchMore has all the rarely used fields of the response, so the two unrelated ones must be set to "none".
	res.more = &wire.FetchMore{
		Diverging:   wire.Divergence{Epoch: record.NoEpoch},
		Leader:      leader,
		LeaderEpoch: epoch,
		ReadReplica: metadata.NoNode,
	}
}

// endpointsOf returns the addresses of brokers for a client of a listener of broker self.
func (c *catalog) endpointsOf(ids []metadata.NodeID, self metadata.NodeID, listener string) (nodes []wire.Node) {
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if b := c.broker(id); b != nil {
			if host, port, ok := listeners.Resolve(c.image, self, listener, id, b.Host, b.Port); ok {
				nodes = append(nodes, wire.Node{ID: id, Host: host, Port: port, Rack: b.Rack})
			}
		}
	}
	return nodes
}

// produceLeaderVersion is the first version of Produce that returns the current
// leader.
const produceLeaderVersion = 10

// addLeader adds the current leader to a failed partition of a produce.
func (h *produceHandler) addLeader(slot produceSlot, err error) {
	t, resp := h.table, &slot.request.resp
	if resp.Version < produceLeaderVersion || !isStaleLeaderError(err) {
		return
	}
	p, _ := t.find(slot.topic, slot.entry.Partition)
	leader, epoch := t.leaderOf(p, metadata.TopicID{}, slot.topic, slot.entry.Partition)
	if leader == metadata.NoNode || leader == t.node.Self {
		return
	}
	slot.entry.CurrentLeader.LeaderID, slot.entry.CurrentLeader.LeaderEpoch = int32(leader), int32(epoch)
	if slices.ContainsFunc(resp.Brokers, func(b kmsg.ProduceResponseBroker) bool { return b.NodeID == int32(leader) }) {
		return
	}
	for _, b := range t.endpointsOf([]metadata.NodeID{leader}, t.node.Self, slot.request.listener) {
		n := kmsg.NewProduceResponseBroker()
		n.NodeID, n.Host, n.Port = int32(leader), b.Host, b.Port
		if b.Rack != "" {
			n.Rack = kmsg.StringPtr(b.Rack)
		}
		resp.Brokers = append(resp.Brokers, n)
	}
}
