package fault

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// The example of sim/README.md.
func init() {
	register(faultspec.Spec{
		Name:            "disk-stall",
		Description:     "No disk job completes for up to 200 ms",
		OneIn:           6,
		IntervalsMillis: []int64{300, 1000},
	}, kind{inject: stallDisk})
}

func stallDisk(f *occurrence) {
	f.count()
	f.target.DiskHungUntil = f.until(kernel.Between(f.rng, time.Millisecond, 200*time.Millisecond))
}

func TestRegisterRejectsInvalidFaults(t *testing.T) {
	for name, change := range map[string]func(*faultspec.Spec, *kind){
		"enumerated name":  func(s *faultspec.Spec, _ *kind) { s.Name = "kill" },
		"registered name":  func(s *faultspec.Spec, _ *kind) { s.Name = "disk-stall" },
		"reserved name":    func(s *faultspec.Spec, _ *kind) { s.Name = "all" },
		"comma in name":    func(s *faultspec.Spec, _ *kind) { s.Name = "a,b" },
		"no description":   func(s *faultspec.Spec, _ *kind) { s.Description = "" },
		"no probability":   func(s *faultspec.Spec, _ *kind) { s.OneIn = 0 },
		"no interval":      func(s *faultspec.Spec, _ *kind) { s.IntervalsMillis = nil },
		"only AltersFiles": func(s *faultspec.Spec, _ *kind) { s.AltersFiles = true },
		"no code":          func(_ *faultspec.Spec, k *kind) { k.inject = nil },
	} {
		t.Run(name, func(t *testing.T) {
			spec, k := faultspec.Spec{Name: "new", Description: "New", OneIn: 1, IntervalsMillis: []int64{1}}, kind{inject: stallDisk}
			change(&spec, &k)
			defer func() {
				if recover() == nil {
					t.Error("the fault was registered")
				}
			}()
			register(spec, k)
		})
	}
}
