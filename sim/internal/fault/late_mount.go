package fault

import (
	"github.com/pawlbroker/pawl/sim/internal/faultspec"
)

func init() {
	register(faultspec.Spec{
		Name:        "late-mount",
		Description: "One node or all nodes stop, mostly by a power cut, and start before their journal volumes are mounted",
		OneIn:       16, IntervalsMillis: []int64{1500, 4000}, NeedsPeers: true, HidesJournal: true,
	}, kind{inject: mountLate})
}

func mountLate(f *occurrence) {
	if f.target.JournalVolume == nil || !f.corruptionIsTolerated() {
		return
	}
	f.count()
	stopsAll := f.rng.IntN(3) > 0
	hidesAll := stopsAll && f.rng.IntN(3) > 0
	if hidesAll {
		f.cluster.Count("late-mount on all nodes")
	}
	how := f.rng.IntN(6)
	for _, m := range f.cluster.Machines {
		m.MountsLate = m.MountsLate || hidesAll || m == f.target
		switch {
		case m != f.target && !stopsAll:
		case how == 0 && !stopsAll:
			m.Shutdown()
		case how == 1:
			m.Kill()
		default:
			m.PowerOff()
		}
	}
}
