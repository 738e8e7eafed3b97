package pawltest

import (
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/bubble"
)

const stallAdvice = `pawltest: fake time has stopped, because the goroutines below wait for a mutex or for something outside the
bubble. With franz-go, run go test -tags synctests. With sarama, set metrics.UseNilMetrics and give each goroutine its
own client. Otherwise run in real time, with pawltest.Start(t, pawltest.InMemory()).

`

// simulating keeps bubbles from running at the same time, since they would share the channels in global pools.
var simulating sync.Mutex

// Simulate runs test in fake time, inside a testing/synctest bubble, with a cluster in memory that has three
// nodes by default. Simulations run one at a time, even in parallel tests. If the bubble's clock stops,
// Simulate panics with the stacks of the goroutines that keep it from advancing.
func Simulate(t *testing.T, test func(t *testing.T, cluster *Cluster), opts ...Option) {
	t.Helper()
	simulating.Lock()
	defer simulating.Unlock()
	const stallTimeout = 10 * time.Second // of real time
	onStall := func(stacks string) { panic(stallAdvice + stacks) }
	bubble.Test(t, stallTimeout, onStall, func(t *testing.T) {
		t.Helper()
		test(t, Start(t, append([]Option{InMemory(), Nodes(3)}, opts...)...))
	})
}
