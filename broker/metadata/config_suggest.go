package metadata

import (
	"fmt"
	"slices"
	"strings"
)

// maxSuggestionDistance is the edit distance up to which a name is suggested.
const maxSuggestionDistance = 3

// SuggestConfig returns the setting of a table that an unknown name probably means, or "".
// It recognizes typos, and the name that the setting has on another type of resource.
func SuggestConfig(name string, table []*ConfigDef) string {
	// name may be the broker setting that supplies the default of one in table, such as log.retention.ms
	// for a topic's retention.ms.
	if d := findInheritor(table, name); d != nil {
		return d.Name
	}
	// Conversely, name may be a topic setting whose broker setting is in table.
	if d, ok := findConfig(topicConfigs, name); ok && len(d.Inherits) > 0 {
		brokerName := d.Inherits[0].Name
		if slices.ContainsFunc(table, func(d *ConfigDef) bool { return d.Name == brokerName }) {
			return brokerName
		}
	}
	// Otherwise find the closest name. Each match lowers the limit, so only a closer one replaces it.
	name = strings.NewReplacer("_", ".", "-", ".").Replace(strings.ToLower(name))
	best := ""
	limit := maxSuggestionDistance
	for _, d := range table {
		if distance := editDistance(name, d.Name, limit); distance <= limit {
			best = d.Name
			limit = distance - 1
		}
	}
	return best
}

// unknownConfig returns an error that wraps sentinel, for a setting that the type of resource does not
// have.
func unknownConfig(sentinel error, resource, name string, table []*ConfigDef) error {
	if suggestion := SuggestConfig(name, table); suggestion != "" {
		return fmt.Errorf("%w: unknown %s config %q; did you mean %s?", sentinel, resource, name, suggestion)
	}
	return fmt.Errorf("%w: unknown %s config %q", sentinel, resource, name)
}

// editDistance returns the Levenshtein distance, or any number above limit if it is above.
func editDistance(a, b string, limit int) int {
	if max(len(a)-len(b), len(b)-len(a)) > limit {
		return limit + 1
	}
	// After i rounds, row[j] is the distance between a[:i] and b[:j]. The minimum of the row never
	// decreases, so the loop stops once that exceeds the limit.
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 0; i < len(a) && slices.Min(row) <= limit; i++ {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
