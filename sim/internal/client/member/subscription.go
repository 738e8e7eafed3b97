package member

import (
	"fmt"
	"regexp"
	"slices"
)

// Subscription is a list of topics and, under KIP-848, a pattern that must match a whole name.
type Subscription struct {
	names    []string
	regex    string
	compiled *regexp.Regexp // or nil
}

// Subscribe returns a subscription. regex may be empty.
func Subscribe(regex string, names ...string) Subscription {
	// The names must not be nil, which in a heartbeat would mean unchanged.
	s := Subscription{names: append([]string{}, names...), regex: regex}
	if regex != "" {
		s.compiled = regexp.MustCompile("^(?:" + regex + ")$")
	}
	return s
}

// Includes reports whether the subscription includes a topic.
func (s Subscription) Includes(topic string) bool {
	return slices.Contains(s.names, topic) || s.compiled != nil && s.compiled.MatchString(topic)
}

// String implements fmt.Stringer.
func (s Subscription) String() string { return fmt.Sprintf("%q and %q", s.names, s.regex) }
