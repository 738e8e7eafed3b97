package metadata

import "strconv"

// NoStoreConfig names the config of ControllerStaticConfig that marks a broker that cannot use the object store.
func NoStoreConfig(n NodeID) string { return "pawl.remote.unusable." + strconv.Itoa(int(n)) }

// LacksStore reports whether p is tiered, and node n cannot use the object store.
func (m Image) LacksStore(p *Partition, n NodeID) bool {
	if t, ok := m.TopicByID(p.Topic); !ok || !t.Tiered() {
		return false
	}
	_, marked := m.BrokerConfig(ControllerStaticConfig, NoStoreConfig(n))
	return marked
}
