package metadata

import "strconv"

// StaleAddressConfig is a per-broker config that holds the epoch of a registration whose addresses must
// not be used. A controller that starts at a new address sets it for all nodes: its data may have been
// copied from another cluster, which still runs at the registered addresses. A node's next heartbeat or
// registration removes it.
const StaleAddressConfig = "pawl.registered.stale.epoch"

// StaleAddress reports whether the registered addresses of b must not be used.
func (m Image) StaleAddress(b *Broker) bool {
	epoch, ok := m.BrokerConfig(b.Node, StaleAddressConfig)
	return ok && epoch == strconv.FormatInt(int64(b.Epoch), 10)
}
