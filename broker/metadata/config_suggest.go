package metadata

import (
	"fmt"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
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
		if max(len(name)-len(d.Name), len(d.Name)-len(name)) > limit {
			continue // this bounds the work for a long name
		}
		if distance := levenshtein.ComputeDistance(name, d.Name); distance <= limit {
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
