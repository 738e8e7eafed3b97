package metadata

import (
	"fmt"
	"slices"
	"strings"
)

// maxTypos is the edit distance up to which a name is suggested.
const maxTypos = 3

// SuggestConfig returns the setting of a table that an unknown name probably means, or "".
// It recognizes typos, and the name that the setting has on another type of resource.
func SuggestConfig(name string, table []*ConfigDef) string {
	if d := inheritorOf(table, name); d != nil {
		return d.Name
	}
	if d, ok := findConfig(topicConfigs, name); ok && len(d.Inherits) > 0 {
		if broker := d.Inherits[0].Name; slices.ContainsFunc(table, func(d *ConfigDef) bool { return d.Name == broker }) {
			return broker
		}
	}
	name = strings.NewReplacer("_", ".", "-", ".").Replace(strings.ToLower(name))
	best, limit := "", maxTypos
	for _, d := range table {
		if n := editDistance(name, d.Name, limit); n <= limit {
			best, limit = d.Name, n-1
		}
	}
	return best
}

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
