package script

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// fenceUnnoticed shuts a broker down, and keeps the controller, node 1, from telling it that it is fenced.
func (e *env) fenceUnnoticed(n node) {
	m := e.Machine(n)
	m.HeldDown = true
	m.Shutdown()
	e.await("the broker learns that its shutdown has begun", func() bool {
		b, _ := m.Node.Image().Broker(n)
		return b.InShutdown
	})
	e.Net.Block(e.Machine(1).Host(), m.Host())
	e.await("the broker leaves the ISR", func() bool { return !e.inSync(n) })
}

func TestFollowerInShutdownServesNoDeletedRecords(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.config.MinISR = 1
		e.boot(2, 1)
		e.create(topic, 1, 1, 2)
		e.produce(acksAll, message{})
		e.await("the follower has the high watermark", func() bool { return e.replica(2).HighWatermark == 1 })
		isServed := func() bool {
			req := kafka.FetchRequest(firstPartition, 0, 1)
			req.Rack = kafka.Rack(1)
			return len(e.send(e.conns, 2, req)().(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches) > 0
		}
		e.require(isServed(), "the follower serves no consumer")
		e.fenceUnnoticed(2)
		e.Check.Deleting(firstPartition, 1)
		e.request(1, kafka.DeleteRecordsRequest(firstPartition, 1, time.Second))
		e.require(!isServed(), "the follower serves a deleted record")
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}

// The last in-sync replica leads until it is fenced. An eligible leader replica then takes over.
func TestLeaderInShutdownServesNoStaleOffset(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.config.MinISR, e.config.LagMillis = 2, 1000
		e.boot(4, 1)
		e.create(topic, 1, 2, 3, 4)
		e.block(2, 3, 4)
		e.produce(1, message{})
		e.await("the ISR shrinks", func() bool { return len(e.partition().ISR) == 1 })
		e.fenceUnnoticed(2)
		e.await("the others are in sync", func() bool { return e.inSync(3) && e.inSync(4) })
		e.RunFor(commitTime)
		e.produce(acksAll, message{})
		e.startListOffsets(2, 1)()
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}
