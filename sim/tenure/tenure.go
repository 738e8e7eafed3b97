// Package tenure holds aliases for the simulator's checker of partition ownership in groups.
//
// Deprecated: the checker is internal. sim.Run applies it and reports in Result.Violation.
package tenure

import "github.com/pawlbroker/pawl/sim/internal/checker/ownership"

type (
	// Judge checks partition ownership from the responses that members receive.
	Judge = ownership.Checker
	// Member identifies a member of a group.
	Member = ownership.Member
	// Told describes a response that a member received.
	Told = ownership.Confirmation
)

// New returns a checker that reports through violate. loose reports whether clocks have drifted beyond
// the supported bound, in which case some checks are relaxed.
func New(violate func(check, format string, args ...any), loose func() bool) *Judge {
	return ownership.New(violate, loose)
}
