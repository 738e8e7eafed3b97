package consumer

import (
	"regexp"
	"strings"
	"testing"
)

func TestARegexMatchesWholeTopicNames(t *testing.T) {
	for _, c := range []struct {
		regex, name string
		want        bool
	}{
		{"a", "ab", false},
		{"b", "ab", false},
		{"a|ab", "ab", true},
		{"a.*?", "ab", true},
		{`\Qa.b`, "a.b", true},
		{`\Qa.b`, "axb", false},
		{strings.Repeat("(", 999) + "a" + strings.Repeat(")", 999), "a", true}, // at the nesting limit
	} {
		matches, err := topicMatcher(c.regex)
		if err != nil || matches(c.name) != c.want {
			t.Errorf("%.20s on %s: want %t, error %v", c.regex, c.name, c.want, err)
		}
	}
}

func FuzzTopicMatcher(f *testing.F) {
	f.Add(`\Qa`, "a")
	f.Add("(?U)a+|b", "aa")
	f.Fuzz(func(t *testing.T, regex, name string) {
		matches, err := topicMatcher(regex)
		if err != nil || name == "" {
			return
		}
		got := matches(name)
		if anchored, err := regexp.Compile(`\A(?:` + regex + `)\z`); err == nil && anchored.MatchString(name) != got {
			t.Errorf("%q on %q: %t", regex, name, got)
		}
	})
}
