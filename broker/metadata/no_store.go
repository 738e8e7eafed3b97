package metadata

import (
	"slices"
	"strconv"
)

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

// LosesStore reports whether a move of p to target would make its uploaded records unreadable: an original replica can
// use the object store, and no target replica can. A failure that all replicas share therefore delays no move.
func (m Image) LosesStore(p *Partition, target []NodeID) bool {
	r := m.RemoteLog(p.Topic, p.Index)
	hasStore := func(n NodeID) bool { return !m.LacksStore(p, n) }
	return r != nil && len(r.Objects) > 0 && !slices.ContainsFunc(target, hasStore) &&
		slices.ContainsFunc(p.Replicas, func(n NodeID) bool { return hasStore(n) && !slices.Contains(p.Adding, n) })
}
