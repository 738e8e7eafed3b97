package controller

import (
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Fence fences brokers whose sessions have expired: it removes them from all ISRs and
// elects new leaders for their partitions (KIP-631, KIP-841). It skips brokers that are
// already fenced.
//
// Brokers that are fenced together leave an ISR in one change. If that empties the ISR,
// all of them become eligible leaders, since none could commit records without the
// others. Kafka fences brokers one by one, so that only the last is eligible.
func (c *Controller) Fence(image metadata.Image, nodes []metadata.NodeID) Result {
	s := c.newSequence(image)
	s.fence(nodes...)
	return s.result(nil)
}

// fence adds the partition changes that remove nodes from the ISRs, followed by the records that fence
// them. It first applies the fencing to the scratch image, so that the elections see it.
func (s *sequence) fence(nodes ...metadata.NodeID) {
	var fenced []metadata.NodeID
	var changes []metadata.Record
	for _, n := range nodes {
		if b, ok := s.image.Broker(n); ok && !b.Fenced {
			fenced = append(fenced, n)
			changes = append(changes, &metadata.BrokerChange{Node: n, Epoch: b.Epoch, Fenced: true})
		}
	}
	s.applyToImage(changes...)
	s.removeFromISRs(fenced...)
	s.records = append(s.records, changes...)
}

// unfence adds the record that unfences a broker, followed by elections for its
// leaderless partitions.
func (s *sequence) unfence(b *metadata.Broker) {
	change := &metadata.BrokerChange{Node: b.Node, Epoch: b.Epoch}
	s.applyToImage(change)
	s.records = append(s.records, change)
	s.electLeaderless(b.Node)
}
