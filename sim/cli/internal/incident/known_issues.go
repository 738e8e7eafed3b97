package incident

// This file relates results to the files of known issues.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/knownissue"
	"github.com/pawlbroker/pawl/sim/cli/internal/tally"
	"github.com/pawlbroker/pawl/sim/internal/measure"
)

// FromScenario returns an incident that runs a scenario file as it is, and has the verdict of a sequence.
func FromScenario(name, text string) Incident {
	return Incident{layout: &Layout{name: name}, generated: true, text: text}
}

// IssueVerdict returns the result in the terms of a known issue.
func (r Result) IssueVerdict() knownissue.Verdict {
	switch {
	case r.Verdict == Unknown:
		return knownissue.Verdict{Kind: knownissue.Unknown}
	case r.Verdict != sim.OK:
		return knownissue.Verdict{Kind: knownissue.Fails, Name: r.Check}
	case r.Regression != "":
		return knownissue.Verdict{Kind: knownissue.Worse}
	case r.Outcome == nil:
		return knownissue.Verdict{Kind: knownissue.EndedEarly}
	}
	var limits []string
	for _, s := range r.Outcome.Stalls {
		if name := s.Limit(); name != "" {
			limits = append(limits, name)
		}
	}
	if limits == nil {
		return knownissue.Verdict{Kind: knownissue.Passes}
	}
	return knownissue.Verdict{Kind: knownissue.Limit, Name: strings.Join(sortedSet(limits), " ")}
}

// CompareWithIssues accepts the failure that a known issue lists for this sequence, and fails a listed sequence that has passed.
func (r *Result) CompareWithIssues(issues knownissue.Set, hasBaseline bool) {
	issue, isListed := issues.Listing(r.Name)
	switch got := r.IssueVerdict(); {
	case !isListed, issue.Verdict.Kind == knownissue.Worse && !hasBaseline:
	case got == issue.Verdict:
		r.KnownIssue = issue.File
	case !r.Failed():
		r.Verdict, r.Problem = sim.Violation, issue.Absent(got)
	}
}

// Save writes a sequence that has failed by itself to a directory, as a known issue. It returns "" for any other.
func (r Result) Save(dir string) (file string, err error) {
	lacksItsIssue := r.Verdict == sim.Violation && r.Check == ""
	if !r.Failed() || lacksItsIssue {
		return "", nil
	}
	return knownissue.Save(dir, r.Name, knownissue.ScenarioExt, r.IssueVerdict(), r.Seed, cmp.Or(r.Shrunk, r.incident.Scenario()))
}

func (r Result) class(hasChecksOff bool) tally.Class {
	switch {
	case r.Verdict == Unknown:
		return tally.Unknown
	case r.KnownIssue != "":
		return tally.KnownIssue
	case r.Failed():
		return tally.Failed
	case r.Outcome == nil:
		return tally.EndedEarly
	case len(r.Unchecked) > 0 || hasChecksOff:
		return tally.Waived
	case slices.ContainsFunc(r.Outcome.Stalls, func(s measure.Stall) bool { return !s.Required }):
		return tally.Excused
	}
	return tally.Checked
}
