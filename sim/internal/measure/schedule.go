package measure

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/extspec"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// Schedule returns the faults of a seed. It depends only on the numbers of nodes and brokers, the duration, and the
// faults' intervals and maximum duration, so runs that differ in other settings have the same faults. Only the
// fault of an extension may choose its target during the run.
func Schedule(seed uint64, cfg *swarm.Config) (faults []plan.Fault) {
	drawBroker := func(rng *rand.Rand) int64 { return int64(brokerID(cfg, rng.Int64N(cfg.Brokers()))) }
	victim := drawBroker(kernel.Stream(seed, "scheduled victim")) // the only node that loses durable data
	longest := cluster.Millis(cfg.Search.MaxFaultMillis)
	enabled := uint64(0)
	for kind := range swarm.Faults() {
		mean := cluster.Millis(cfg.IntervalMillis(kind))
		if mean == 0 {
			continue
		}
		// The random stream depends on the kind's position among the enabled ones, and not on the kind, so that
		// replacing one kind by another keeps the times and targets.
		rng := kernel.Stream(seed, "scheduled faults", enabled)
		enabled++
		at := time.Duration(0)
		for n := uint64(0); ; n++ {
			at += kernel.Between(rng, 0, 2*mean)
			if at >= cluster.Millis(cfg.DurationMillis) {
				break
			}
			// N numbers the occurrence, On is the target node and For the duration.
			f := plan.Fault{Kind: kind, N: n, At: at, On: drawBroker(rng), For: kernel.Between(rng, longest/4, longest)}
			// A read error makes a log count as corrupt. If faults alter the victim's files, it must not hit
			// a second copy.
			if kind.Destroys() || kind == swarm.ReadError && cfg.AltersFiles() {
				f.On = victim
			}
			if choosesTarget(kind) {
				f.On = 0
			}
			faults = append(faults, f)
		}
	}
	slices.SortStableFunc(faults, func(a, b plan.Fault) int { return cmp.Compare(a.At, b.At) })
	return faults
}

func choosesTarget(kind swarm.Fault) bool {
	return slices.ContainsFunc(extspec.All(), func(s extspec.Spec) bool { return s.Name == kind.String() && s.ChoosesTarget })
}
