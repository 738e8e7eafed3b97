package member

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

func TestStallExcusesAnEvictionOnlyAfterTheRebalanceTimeout(t *testing.T) {
	for _, c := range []struct {
		name                  string
		mixed                 bool
		firstStalledHeartbeat clock.Instant // the member syncs and is evicted at instant 0
		violations            int
	}{
		{"timeout has passed", true, clock.Instant(-time.Second), 0},
		{"timeout has not passed", true, clock.Instant(-time.Second / 2), 1},
		{"no stall", true, clock.Never, 1},
		{"classic group", false, clock.Instant(-time.Second), 1},
	} {
		k, violations := kernel.New(1), 0
		turns := schedule.New(k, &plan.Plan{}).ForClient("member")
		m := &Member{
			k: k, turns: turns, rng: turns.Random(), firstStalledHeartbeat: c.firstStalledHeartbeat,
			cfg:     Config{MixedProtocols: c.mixed, SessionTimeout: time.Minute, RebalanceTimeout: time.Second},
			checker: ownership.New(func(string, string, ...any) { violations++ }, func() bool { return false }),
		}
		m.handleSyncGroup(&kmsg.SyncGroupResponse{}, k.Now())
		m.reportRemoval(kafka.CodeUnknownMember)
		if violations != c.violations {
			t.Errorf("%s: %d violations, want %d", c.name, violations, c.violations)
		}
	}
}
