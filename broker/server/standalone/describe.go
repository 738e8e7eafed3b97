package standalone

import "github.com/pawlbroker/pawl/broker/metadata"

// Identity holds the properties of a broker that do not change while it runs.
type Identity struct {
	Node      metadata.NodeID
	ClusterID string
	Host      string // advertised to clients, or empty
	Role      metadata.Role
	Config    metadata.BrokerConfig // without dynamic settings
}

// Identity describes the broker.
func (b *Broker) Identity() Identity { return *b.identity }

// Metadata returns the node's latest image and the voters of the quorum, without waiting
// for the event loop. The caller must not modify the voters.
func (b *Broker) Metadata() (metadata.Image, []metadata.NodeID) {
	_, image, voters := b.node.snapshot()
	return image, voters
}
