package member

import (
	"fmt"
	"regexp"
	"slices"
)

// Subscription is a list of topics and, under KIP-848, a pattern that must match a whole name.
type Subscription struct {
	names []string
	regex string
	match *regexp.Regexp // or nil
}

// Subscribe returns a subscription. regex may be empty.
func Subscribe(regex string, names ...string) Subscription {
	s := Subscription{append([]string{}, names...), regex, nil} // nil would mean unchanged
	if regex != "" {
		s.match = regexp.MustCompile("^(?:" + regex + ")$")
	}
	return s
}

// To reports whether the subscription includes a topic.
func (s Subscription) To(topic string) bool {
	return slices.Contains(s.names, topic) || s.match != nil && s.match.MatchString(topic)
}

// String implements fmt.Stringer.
func (s Subscription) String() string { return fmt.Sprintf("%q and %q", s.names, s.regex) }
