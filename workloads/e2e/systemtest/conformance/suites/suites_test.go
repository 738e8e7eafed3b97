package suites

import (
	"bytes"
	"os"
	"regexp"
	"testing"
)

func TestEveryRuleIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	page, _, _ = bytes.Cut(page, []byte("### Beyond the comparison"))
	documented, defined := map[string]bool{}, map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z0-9-]+)` \\|").FindAllSubmatch(page, -1) {
		documented[string(row[1])] = true
	}
	for _, suite := range All {
		for _, rule := range suite.Rules {
			defined[rule.Name] = true
			if !documented[rule.Name] {
				t.Errorf("docs/reference/compatibility.md has no row for the rule %s", rule.Name)
			}
			if rule.Kafka == "" && rule.Pawl == "" && rule.When == nil {
				t.Errorf("the rule %s hides every difference in %s", rule.Name, rule.Field)
			}
		}
	}
	for name := range documented {
		if !defined[name] {
			t.Errorf("docs/reference/compatibility.md lists %s, which is not a rule", name)
		}
	}
}
