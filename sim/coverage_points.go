package sim

import (
	_ "embed"
	"strings"
)

//go:embed coverage_points.txt
var marksText string

// CoveragePoint is a coverage point: a rare code path that calls assert.Reached. A long sweep of seeds
// must reach each one, unless Beyond or Rare exempts it.
type CoveragePoint struct {
	Name string
	// Beyond, if not empty, is the reason why no simulated run can reach the point.
	Beyond string
	// Rare, if not empty, is the reason why a thousand runs may all miss the point although it
	// is reachable.
	Rare string
}

// CoveragePoints returns the coverage points listed in coverage_points.txt. Each line there is "name", "name |
// reason" or "name | rare: reason".
func CoveragePoints() []CoveragePoint {
	var out []CoveragePoint
	for line := range strings.Lines(marksText) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, reason, _ := strings.Cut(line, " | ")
		if rareReason, isRare := strings.CutPrefix(reason, "rare: "); isRare {
			out = append(out, CoveragePoint{Name: name, Rare: rareReason})
			continue
		}
		out = append(out, CoveragePoint{Name: name, Beyond: reason})
	}
	return out
}
