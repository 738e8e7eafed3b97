package script

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

const largeValueBytes = 6000

// cutLeaderFromFollowers drops the large packets between a leader and its followers while writes with acks=all wait. A write
// with acks=1 comes before the leader would fence itself, or while it does.
func cutLeaderFromFollowers(e *env) {
	const leader = 2
	e.config.MinISR = 2
	e.boot(4, 1)
	e.create(topic, 1, leader, 3, 4)
	heal := e.dropLargePackets(leader, 3, 4)
	if e.oneIn(2) {
		acknowledged := e.produce(1, message{valueBytes: largeValueBytes}).BaseOffset
		e.requireEqual("the changes of leader", e.keepWriting(15*time.Second), 0)
		heal()
		e.await("the acknowledged record commits", func() bool { return int64(e.replica(leader).HighWatermark) > acknowledged })
		return
	}
	for began := e.Kernel.Now(); !e.Machine(leader).Node.Table().ShouldSelfFence(); e.keepWriting(500 * time.Millisecond) {
		e.require(e.Kernel.Now().Sub(began) < maxOutage, "the leader does not fence itself")
	}
	e.produce(1, message{valueBytes: largeValueBytes}, kerr.NotLeaderForPartition)
	e.await("a follower takes over", func() bool { return e.replica(3).Leads || e.replica(4).Leads })
	e.produce(1, message{})
}

// dropLargePackets drops them in both directions between a node and some others, until the returned function is called.
func (e *env) dropLargePackets(n node, others ...node) (heal func()) {
	for _, other := range others {
		e.Net.DropLargePackets(e.Machine(n).Host(), e.Machine(other).Host())
		e.Net.DropLargePackets(e.Machine(other).Host(), e.Machine(n).Host())
	}
	return e.Net.Heal
}

// keepWriting sends a large record with acks=all to the leader twice a second, and returns how often the leader changed.
func (e *env) keepWriting(d time.Duration) (changes int) {
	leader := e.partition().Leader
	for end := e.Kernel.Now().Add(d); e.Kernel.Now() < end; e.RunFor(500 * time.Millisecond) {
		if current := e.partition().Leader; current != leader && current != metadata.NoNode {
			leader = current
			changes++
		}
		batch := record.NewBuilder().Append(e.Clocks.Now(), nil, make([]byte, largeValueBytes)).Build(record.Options{})
		e.conns.SendToNode(int(leader-1), kafka.ProduceRequest(firstPartition, batch, 400*time.Millisecond), func(kmsg.Response, error) {})
	}
	return changes
}
