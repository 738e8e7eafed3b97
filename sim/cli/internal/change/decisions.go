package change

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Decisions are the points of the product's simulated code at which the runs never took some path. They are grouped by function.
type Decisions []Point

// UnreachedDecisions leaves out the code that only lies on the path of another decision, and errors that are only returned.
func (c *Change) UnreachedDecisions() (decisions Decisions) {
	// These have the positions of the points that were not reached.
	outcomes, errorChecks, statements := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for i, p := range c.Points {
		switch {
		case p.reached:
		case p.Condition == "":
			statements[p.Position] = true
		case c.isEvaluated(i) && p.isError():
			errorChecks[p.Position] = true
		case c.isEvaluated(i):
			outcomes[p.Position] = true
		}
	}
	for i, p := range c.Points {
		if p.reached || p.SimulatorOnly {
			continue
		}
		isImplied := outcomes[p.Position] || errorChecks[p.Position]
		switch {
		case p.Condition == "" && errorChecks[p.After]:
			isImplied = p.Returns
		case p.Condition == "":
			isImplied = isImplied || outcomes[p.After] || statements[p.After] && p.After != p.Position
		case c.isEvaluated(i):
			isImplied = p.isError()
		default:
			isImplied = isImplied || statements[p.Position] || !p.Outcome
		}
		if !isImplied {
			decisions = append(decisions, p)
		}
	}
	return decisions
}

// isEvaluated reports whether a run has reached the other outcome of the condition of point i.
func (c *Change) isEvaluated(i int) bool {
	if c.Points[i].Outcome {
		return c.Points[i+1].reached
	}
	return c.Points[i-1].reached
}

func (p Point) isError() bool {
	return p.Condition == "err != nil" && p.Outcome || p.Condition == "err == nil" && !p.Outcome
}

// owner returns FILE:FUNCTION.
func (p Point) owner() string {
	file, _, _ := strings.Cut(p.Position, ":")
	return file + ":" + p.Function
}

// Write prints one line for each function, with its first decision and the lines of the others.
func (d Decisions) Write(w io.Writer) {
	for len(d) > 0 {
		first := d[0]
		var others []string
		for d = d[1:]; len(d) > 0 && d[0].owner() == first.owner(); d = d[1:] {
			_, line, _ := strings.Cut(d[0].Position, ":")
			others = append(others, line)
		}
		fmt.Fprintf(w, "%s: %s: %.80s", first.Position, first.Function, first.gap())
		if len(others) > 0 {
			fmt.Fprintf(w, " (%d more at %s)", len(others), strings.Join(slices.Compact(others), ", "))
		}
		fmt.Fprintln(w)
	}
}
