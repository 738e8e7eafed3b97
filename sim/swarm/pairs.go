package swarm

import (
	"fmt"
	"slices"
)

// choice is one value of a dimension of a run.
type choice struct {
	dimension, value string
	holds            func(*Config) bool
	apply            func(*Config)
}

func (c choice) String() string { return c.dimension + "=" + c.value }

// choices lists the values of all dimensions of the default swarm.
func choices() (all []choice) {
	// addSetting adds the consecutive values of a setting, which has an effect from minNodes on.
	addSetting := func(dimension string, setting func(*Config) *int64, minNodes, first int64, names ...string) {
		for i, name := range names {
			value := first + int64(i)
			holds := func(c *Config) bool { return *setting(c) == value && c.Nodes >= minNodes }
			all = append(all, choice{dimension, name, holds, func(c *Config) { *setting(c) = value }})
		}
	}
	addSetting("nodes", func(c *Config) *int64 { return &c.Nodes }, 1, 1, "1", "2", "3", "4", "5")
	addSetting("replication", func(c *Config) *int64 { return &c.Replication }, 1, 1, "1", "2", "3", "4", "5")
	addSetting("racks", func(c *Config) *int64 { return &c.Racks }, 2, 1, "1", "2", "3")
	commit := func(c *Config) *int64 { return (*int64)(&c.Commit) }
	addSetting("pawl.commit", commit, 3, 0, "isr", "quorum", "per-topic", "switching")
	all = append(all, choice{"pawl.flush", "os", (*Config).hasUnsyncedTopic, func(c *Config) { c.Lossy = int64(Unsynced) }})
	for policy, name := range []string{"delete", "compact", "compact,delete"} {
		holds := func(c *Config) bool { return c.hasPolicy(int64(policy)) }
		all = append(all, choice{"cleanup.policy", name, holds, func(c *Config) { c.Cleanup.Topics = 3 }})
	}
	for _, w := range combinedWorkloads() {
		holds := func(c *Config) bool { return w.runs(c) && (c.Nodes > 1 || !w.needsPeers) }
		all = append(all, choice{"workload", w.name, holds, w.enable})
	}
	for f := range Faults() {
		if !f.spec().OptIn {
			holds := func(c *Config) bool { return c.IntervalMillis(f) > 0 }
			all = append(all, choice{"fault", f.String(), holds, func(c *Config) { c.SetIntervalMillis(f, 1) }})
		}
	}
	return all
}

// isLegal reports whether the constraints let a single node or a cluster have both choices.
func isLegal(a, b choice) bool {
	return slices.ContainsFunc([]int64{5, 1}, func(nodes int64) bool {
		run := builder{Config: Plain()}
		run.Nodes = nodes
		a.apply(&run.Config)
		b.apply(&run.Config)
		return run.constrain() == nil && a.holds(&run.Config) && b.holds(&run.Config)
	})
}

// Pairs records which choices have met in the configuration of a run: values of two dimensions, such as the
// replication factor and a fault, or two workloads. The zero value has seen no run.
type Pairs struct {
	seen map[[2]int]bool // by the indexes of both choices, the lower first
}

// Add records the pairs of a run.
func (p *Pairs) Add(c Config) {
	if p.seen == nil {
		p.seen = map[[2]int]bool{}
	}
	var held []int
	for j, choice := range choices() {
		if choice.holds(&c) {
			for _, i := range held {
				p.seen[[2]int{i, j}] = true
			}
			held = append(held, j)
		}
	}
}

// Coverage returns the number of pairs that a run has had, and the legal pairs that none has.
func (p *Pairs) Coverage() (covered int, missing []string) {
	all := choices()
	for i, a := range all {
		for j, b := range all {
			switch {
			case j <= i, a.dimension == b.dimension && a.dimension != "workload":
			case p.seen[[2]int{i, j}]:
				covered++
			case isLegal(a, b):
				missing = append(missing, fmt.Sprint(a, " with ", b))
			}
		}
	}
	return covered, missing
}
