package pawltest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest/internal/schedule"
)

// InjectFaults injects faults one at a time for the given duration, while the application runs in other
// goroutines, and then waits until the cluster is healthy. The seed fixes their order, times and durations.
//
// The names are crash, duplicate-delivery, failover, fencing, lost-ack, partition, power-failure and
// rebalance. Without names, it injects all that the cluster allows: crash and fencing need an Instance, and
// partition needs several nodes. The test fails if a named fault never finds a target. The cluster must be
// in memory and healthy.
func (c *Cluster) InjectFaults(duration time.Duration, names ...string) {
	c.t.Helper()
	c.requireMemory("InjectFaults")
	selected, err := c.selectFaults(names)
	c.must(err)
	if duration < schedule.MinDuration {
		c.t.Fatalf("pawltest: %v is too short for a fault, want at least %v", duration, schedule.MinDuration)
	}
	c.AwaitHealthy()
	steps := schedule.New(c.timeline.seed, c.timeline.schedules, duration, selected)
	c.timeline.schedules++
	c.timeline.add("injecting for %v: %s", duration, strings.Join(selected, ", "))

	start := time.Now()
	sleepUntil := func(offset time.Duration) { time.Sleep(time.Until(start.Add(offset))) }
	missing := slices.Clone(names) // the named faults that have had no effect yet
	for _, step := range steps {
		sleepUntil(step.Start)
		c.timeline.add("%s for %v", step.Fault, step.End-step.Start)
		// inject applies the fault to the target that the random number Pick selects, and undoes it after the sleep.
		effect := faults[step.Fault].inject(c, step.Pick, func() { sleepUntil(step.End) })
		if effect == "" {
			effect = "found no target"
		} else {
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == step.Fault })
		}
		c.timeline.add("  %s", effect)
	}
	sleepUntil(duration)
	c.AwaitHealthy()
	if len(missing) > 0 {
		c.t.Fatalf("pawltest: %s had no effect in %v; keep the application busy throughout, inject for longer, or leave it out",
			strings.Join(missing, ", "), duration)
	}
}

// selectFaults checks the names of faults. If there are none, it returns all that the cluster allows.
func (c *Cluster) selectFaults(names []string) ([]string, error) {
	all := slices.Sorted(maps.Keys(faults))
	if len(names) == 0 {
		return slices.DeleteFunc(all, func(name string) bool { return faults[name].lacks(c) != "" }), nil
	}
	for _, name := range names {
		f, ok := faults[name]
		if !ok {
			return nil, fmt.Errorf("unknown fault %q, want one of %s", name, strings.Join(all, ", "))
		}
		if lacking := f.lacks(c); lacking != "" {
			return nil, fmt.Errorf("the fault %s needs %s", name, lacking)
		}
	}
	return names, nil
}
