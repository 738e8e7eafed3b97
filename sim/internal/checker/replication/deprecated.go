package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// NewWithFlags is New for callers that report faults by setting the deprecated flags of Checker.
func NewWithFlags(nodes int) *Checker {
	c := New(nodes)
	c.flags = deprecatedFlags{c}
	c.Exempt.Assumed = func(name exempt.Name, scope exempt.Scope) bool {
		inScope := func(file string) bool { return isLogFile(file, c.logIDs[scope.Partition]) }
		return map[exempt.Name]bool{
			exempt.ClockDrift:      c.Beyond,
			exempt.CorruptFile:     c.Rotten,
			exempt.CorruptHeader:   slices.ContainsFunc(c.Changed, inScope),
			exempt.CorruptResponse: c.Rotten || c.Dropped,
			exempt.ProducerExpiry:  c.Host.ProducerExpiryMillis > 0,
			exempt.ReadError:       c.ReadErrors,
		}[name]
	}
	return c
}

// deprecatedFlags reads the flags that excuse more than any exemption does. Its zero value excuses nothing.
type deprecatedFlags struct{ of *Checker }

func (f deprecatedFlags) dropped() bool { return f.of != nil && f.of.Dropped }

func (f deprecatedFlags) damaged(p history.Partition) bool {
	return f.of != nil && f.of.Damage[p] != ""
}

func (f deprecatedFlags) lost(p history.Partition) bool {
	return f.of != nil && f.of.Gone || f.damaged(p)
}

// Deprecated: Use DescribeDivergence.
func (c *Checker) Apart() string { return c.DescribeDivergence() }

// Deprecated: Use JobDone.
func (c *Checker) Done(nodeIndex int, result job.Result) { c.JobDone(nodeIndex, result) }

// Deprecated: Use ProcessExited.
func (c *Checker) Ended(nodeIndex int) { c.ProcessExited(nodeIndex) }

// Deprecated: Use LogRange.
func (c *Checker) Extent(nodeIndex int, id storage.LogID) (start, end record.Offset, known bool) {
	return c.LogRange(nodeIndex, id)
}

// Deprecated: Use ProducerStateMayBeLost.
func (c *Checker) Forgotten(p history.Partition, offset record.Offset) bool {
	return c.ProducerStateMayBeLost(p, offset)
}

// Deprecated: Use CheckGroups.
func (c *Checker) Groups(nodeIndex int, co *coordinator.Coordinator, all bool) {
	c.CheckGroups(nodeIndex, co, all)
}

// Deprecated: Use CheckImage.
func (c *Checker) Image(nodeIndex int, image metadata.Image) (advanced bool) {
	return c.CheckImage(nodeIndex, image)
}

// Deprecated: Use AllowUncleanElection.
func (c *Checker) Lax(p history.Partition) { c.AllowUncleanElection(p) }

// Deprecated: Use AllowUnsyncedAppends.
func (c *Checker) Loose(p history.Partition) { c.AllowUnsyncedAppends(p) }

// Deprecated: Use NodeServing.
func (c *Checker) Serves(nodeIndex int) { c.NodeServing(nodeIndex) }

// Deprecated: Use JobSubmitted.
func (c *Checker) Submitted(nodeIndex int, j job.Job) { c.JobSubmitted(nodeIndex, j) }

// Deprecated: Use CheckAllPartitions.
func (c *Checker) Table(nodeIndex int, table *partition.Table) {
	c.CheckAllPartitions(nodeIndex, table)
}
