package broker

import (
	"time"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/sharestate"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func newShareCoordinator(c Config) *coordination.Runtime {
	millis := func(name string) time.Duration { return time.Duration(c.Broker.Int(name)) * time.Millisecond }
	definition := sharestate.Definition(sharestate.Config{Linger: millis("share.coordinator.append.linger.ms")})
	return coordination.New(definition, coordination.Config{
		Timeout: millis("share.coordinator.write.timeout.ms"), LoadBytes: int32(c.Broker.Int("share.coordinator.load.buffer.size")),
		RetryDelay: 100 * time.Millisecond, MaxReloadDelay: 2 * time.Second,
	}, c.ID)
}

// ShareStore holds the state of the share partitions in one partition of __share_group_state. It is for
// checkers, which can replay a log on the zero value and compare the result with a coordinator's.
type ShareStore = sharestate.Store

// ShareStores yields the active shards of this node's share coordinator, in partition order. They include
// records that have not committed. It is for checkers, which must not modify them.
func (n *Node) ShareStores(yield func(storage.LogID, record.LeaderEpoch, *ShareStore)) {
	for s := range n.cluster.coordinators.byRoute(api.ShareCoordinator).ActiveShards() {
		yield(s.Log, s.Epoch, sharestate.StoreOf(s.Shard))
	}
}
