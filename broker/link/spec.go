package link

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Spec says what a link copies, and from where. Its JSON is metadata.Link.Spec.
type Spec struct {
	Bootstrap []string `json:"bootstrap"`
	// Each pattern is a regular expression for a whole name. Without Topics or Groups, all are included.
	Topics        []string `json:"topics,omitempty"`
	ExcludeTopics []string `json:"exclude_topics,omitempty"`
	Groups        []string `json:"groups,omitempty"`
	ExcludeGroups []string `json:"exclude_groups,omitempty"`
	// Skip lists the optional parts that are not copied.
	Skip []string `json:"skip,omitempty"`
	// AllAccess copies ACLs as they are, although they may then apply to this cluster's own topics and groups.
	AllAccess bool `json:"all_access,omitempty"`
	// Settings replace those of the source's topics.
	Settings map[string]string `json:"settings,omitempty"`
	// Replication is that of new mirrors. 0 selects the source's, up to the number of brokers.
	Replication    int16 `json:"replication,omitempty"`
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"` // 0 for no limit
}

// The optional parts of a link.
const (
	partGroups  = "groups"
	partACLs    = "acls"
	partQuotas  = "quotas"
	partSchemas = "schemas"
)

// ParseSpec decodes and validates a spec.
func ParseSpec(text []byte) (Spec, error) {
	var s Spec
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("the link's specification is malformed: %w", err)
	}
	return s, s.Validate()
}

// Encode returns the input of ParseSpec.
func (s Spec) Encode() []byte {
	text, _ := json.Marshal(s) // cannot fail for this type
	return text
}

// Validate returns an error that names the flag of the first invalid field.
func (s Spec) Validate() error {
	switch {
	case len(s.Bootstrap) == 0:
		return errors.New("--from is missing: want the source's brokers as HOST:PORT")
	case len(s.Encode()) > linkwire.MaxSpecBytes:
		return fmt.Errorf("the link's flags have over %d bytes", linkwire.MaxSpecBytes)
	case s.Replication < 0:
		return fmt.Errorf("--replication %d: want 1 or more", s.Replication)
	case s.BytesPerSecond < 0:
		return fmt.Errorf("--rate %d: want bytes per second, or 0 for no limit", s.BytesPerSecond)
	}
	for _, part := range s.Skip {
		if !slices.Contains([]string{partGroups, partACLs, partQuotas, partSchemas}, part) {
			return fmt.Errorf("--skip %q: want groups, acls, quotas or schemas", part)
		}
	}
	for _, name := range sortedKeys(s.Settings) {
		def := clustermeta.Definition(metadata.TopicConfigs(), name)
		if def == nil || !clustermeta.IsPortable(name) {
			return fmt.Errorf("--set %q: want a topic setting such as retention.ms", name)
		}
		if err := def.Validate(s.Settings[name]); err != nil {
			return fmt.Errorf("--set: %w", err)
		}
	}
	for _, pattern := range slices.Concat(s.Topics, s.ExcludeTopics, s.Groups, s.ExcludeGroups) {
		if _, err := regexp.Compile(pattern); err != nil || pattern == "" || shellWildcard.MatchString(pattern) {
			return fmt.Errorf("pattern %q: want a name, or a regular expression such as orders-.*", pattern)
		}
		if commaList.MatchString(pattern) {
			return fmt.Errorf(`pattern %q: repeat the flag for each name, or write \, for a comma in a name`, pattern)
		}
	}
	return nil
}

// shellWildcard finds a pattern such as orders-*, which as a regular expression would silently omit most of what it means.
var shellWildcard = regexp.MustCompile(`(^|[^\\])[\w-]\*`)

// commaList finds a pattern such as a,b, which would match neither name. A comma in braces or brackets is no separator.
var commaList = regexp.MustCompile(`(^|[}\]])([^{[\\]|\\.)*,`)

// patterns match whole names.
type patterns []*regexp.Regexp

func compilePatterns(valid ...string) (p patterns) {
	for _, text := range valid {
		re := regexp.MustCompile(text)
		re.Longest()
		p = append(p, re)
	}
	return p
}

func (p patterns) match(name string) bool {
	return slices.ContainsFunc(p, func(re *regexp.Regexp) bool { return slices.Equal(re.FindStringIndex(name), []int{0, len(name)}) })
}

// selector returns the test of a spec's patterns for topics or groups.
func selector(include, exclude []string) func(name string) bool {
	included, excluded := compilePatterns(include...), compilePatterns(exclude...)
	return func(name string) bool { return (len(included) == 0 || included.match(name)) && !excluded.match(name) }
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
