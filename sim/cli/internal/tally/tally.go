// Package tally counts runs by how much of them was checked. A run can pass because a check was relaxed, so a count of
// failures alone would not show that the checks have weakened.
package tally

import "fmt"

// Class is what a run has shown. A run has the last class that applies to it.
type Class int

const (
	// Checked means that the run has passed every check, with no excuse.
	Checked Class = iota
	// Excused means that a check has accepted an outcome only because of a fault, or of a known limit.
	Excused
	// Waived means that a check was skipped.
	Waived
	// EndedEarly means that the run stopped before its final checks.
	EndedEarly
	// Failed means that the run has broken a check, or has done worse than it may.
	Failed
	// KnownIssue means that the run has failed as a known issue says.
	KnownIssue
	// Unknown means that the run did not finish.
	Unknown
)

// Counts has the number of runs in each class. The JSON names are a stable interface.
type Counts struct {
	Checked    int `json:"fully_checked"`
	Excused    int `json:"excused"`
	Waived     int `json:"waived"`
	EndedEarly int `json:"ended_early"`
	KnownIssue int `json:"known_issue"`
	Failed     int `json:"failed"`
	Unknown    int `json:"unknown"`
}

// Add counts a run.
func (c *Counts) Add(class Class) {
	counters := [...]*int{
		Checked: &c.Checked, Excused: &c.Excused, Waived: &c.Waived, EndedEarly: &c.EndedEarly,
		Failed: &c.Failed, KnownIssue: &c.KnownIssue, Unknown: &c.Unknown,
	}
	*counters[class]++
}

// checkedPercent rounds down.
func (c Counts) checkedPercent() int {
	runs := c.Checked + c.Excused + c.Waived + c.EndedEarly + c.KnownIssue + c.Failed + c.Unknown
	return 100 * c.Checked / max(runs, 1)
}

func (c Counts) String() string {
	return fmt.Sprintf("%d fully checked (%d%%), %d excused, %d waived, %d ended early, %d known issues, %d failed, %d unknown",
		c.Checked, c.checkedPercent(), c.Excused, c.Waived, c.EndedEarly, c.KnownIssue, c.Failed, c.Unknown)
}

// Require fails if a smaller share of the runs was fully checked.
func (c Counts) Require(minPercent int) error {
	if percent := c.checkedPercent(); percent < minPercent {
		return fmt.Errorf("only %d%% of the runs were fully checked, and --min-checked is %d", percent, minPercent)
	}
	return nil
}
