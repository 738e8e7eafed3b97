package swarm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// A Fault is defined in one of two ways. An enumerated fault is a constant of this package, with a value below
// FaultKinds. A named fault is registered with package faultspec, and has a higher id. Both have a faultspec.Spec,
// which describes the fault and says how often runs have it.

// Faults yields the enumerated faults, and then those registered by name. A program has
// the latter only if it imports package sim.
func Faults() iter.Seq[Fault] {
	return func(yield func(Fault) bool) {
		for f := range FaultKinds {
			if !yield(f) {
				return
			}
		}
		for _, n := range faultspec.All() {
			if !yield(Fault(n.ID)) {
				return
			}
		}
	}
}

// namedIndex returns the position of a registered fault in faultspec.All.
func (f Fault) namedIndex() int {
	return slices.IndexFunc(faultspec.All(), func(n faultspec.Named) bool { return n.ID == int(f) })
}

func (f Fault) spec() faultspec.Spec {
	if f < FaultKinds {
		return enumeratedSpecs[f]
	}
	return faultspec.All()[f.namedIndex()].Spec
}

// String is the fault's name on the command line.
func (f Fault) String() string { return f.spec().Name }

// AltersFiles reports whether a fault changes the files of a node while it is down.
func (f Fault) AltersFiles() bool { return f.spec().AltersFiles }

// Destroys reports whether a fault destroys durable data. Only one node of a run has
// such faults.
func (f Fault) Destroys() bool { return f.spec().Destroys }

// OfLinks reports whether a fault affects links between hosts.
func (f Fault) OfLinks() bool { return f.spec().OfLinks }

// AtCalls reports whether a plan can make the fault strike at the n-th file system call or network packet after a
// given time; see plan.Fault.Call.
func (f Fault) AtCalls() bool {
	switch f {
	case Power, SyncError, SyncFull, ReadError, WriteError, DiskFull, Reset:
		return true
	}
	return false
}

// FaultNames lists every fault by name.
func FaultNames() (names []string) {
	for f := range Faults() {
		names = append(names, f.String())
	}
	return names
}

// ParseFaults reads a comma-separated list of fault names, "all" or "none". "all" leaves out the opt-in faults.
func ParseFaults(text string) ([]Fault, error) {
	all := slices.Collect(Faults())
	switch text {
	case "none", "":
		return nil, nil
	case "all":
		return slices.DeleteFunc(all, func(f Fault) bool { return f.spec().OptIn }), nil
	}
	var out []Fault
	for name := range strings.SplitSeq(text, ",") {
		i := slices.IndexFunc(all, func(f Fault) bool { return f.String() == name })
		if i < 0 {
			return nil, fmt.Errorf("%w: unknown fault %q; want one of %s", ErrConfig, name, strings.Join(FaultNames(), ", "))
		}
		out = append(out, all[i])
	}
	return out, nil
}

// drawInterval returns a fault's mean interval in the run of a seed, which is 0 in most
// runs. It does not depend on which other faults exist or are allowed.
func drawInterval(seed uint64, f Fault) int64 {
	rng, spec := kernel.Stream(seed, "swarm fault", uint64(f)), f.spec()
	if rng.IntN(spec.OneIn) != 0 {
		return 0
	}
	return spec.IntervalsMillis[rng.IntN(len(spec.IntervalsMillis))]
}

// forcedInterval is like drawInterval, but never 0.
func forcedInterval(seed uint64, f Fault) int64 {
	return cmp.Or(drawInterval(seed, f), pick(kernel.Stream(seed, "swarm forced fault", uint64(f)), f.spec().IntervalsMillis...))
}

// makeFaultsDue makes every enabled fault fall due in the first half of the load. A fault is first due within twice
// its mean interval.
func (c *Config) makeFaultsDue() {
	for f := range Faults() {
		c.SetIntervalMillis(f, min(c.IntervalMillis(f), max(c.DurationMillis/4, 1)))
	}
}

func (c *Config) disableFaults(matches func(Fault) bool) {
	for f := range Faults() {
		if matches(f) {
			c.SetIntervalMillis(f, 0)
		}
	}
}

func needsPeers(f Fault) bool { return f.spec().NeedsPeers }
func needsDisks(f Fault) bool { return f.spec().NeedsDisks }

func hidesJournal(f Fault) bool { return f.spec().HidesJournal }
func needsStore(f Fault) bool   { return f.spec().NeedsStore }

func (c *Config) interval(f Fault) *int64 {
	if f < FaultKinds {
		return &c.Faults[f]
	}
	return &c.namedFaults[f.namedIndex()]
}

// IntervalMillis returns the mean interval between occurrences of a fault, or 0 if the run
// does not have it.
func (c *Config) IntervalMillis(f Fault) int64 { return *c.interval(f) }

// SetIntervalMillis sets the mean interval between occurrences of a fault; 0 disables it.
func (c *Config) SetIntervalMillis(f Fault, millis int64) { *c.interval(f) = millis }

// HasFaults reports whether a run has any fault.
func (c *Config) HasFaults() bool { return c.hasFault(func(Fault) bool { return true }) }

// Destroys reports whether a run has faults that destroy durable data.
func (c *Config) Destroys() bool { return c.hasFault(Fault.Destroys) }

// AltersFiles reports whether a run has faults that change the files of a node while it is down.
func (c *Config) AltersFiles() bool { return c.hasFault(Fault.AltersFiles) }

func (c *Config) hasFault(matches func(Fault) bool) bool {
	for f := range Faults() {
		if c.IntervalMillis(f) > 0 && matches(f) {
			return true
		}
	}
	return false
}
