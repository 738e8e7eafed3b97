package script

import (
	"slices"
	"testing"
	"time"
)

func TestSavingTheHighWatermarkDelaysNoAppendOnASlowDisk(t *testing.T) {
	const syncTime, records = 300 * time.Millisecond, 20
	mustPlay(t, func(e *env) {
		e.config.JournalGrowBytes = 4 << 10 // lets the followers sync beside the leader
		e.boot(4, 1)
		e.create(topic, 1, 2, 3, 4)
		e.produce(acksAll, message{})
		e.RunFor(time.Second)
		for _, m := range e.Machines[1:] {
			m.CommitDelay = syncTime
		}
		var latencies []time.Duration
		for range records {
			began := e.Kernel.Now()
			e.produce(acksAll, message{})
			latencies = append(latencies, e.Kernel.Now().Sub(began))
		}
		slices.Sort(latencies)
		e.require(latencies[records/2] < syncTime*11/10, "the latencies are %v", latencies)
	})
}
