package pawltest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

// records parses words such as "a1", of a key and a value.
func records(words string) (all []pawltest.Record) {
	for word := range strings.FieldsSeq(words) {
		all = append(all, pawltest.Record{Key: word[:1], Value: word[1:]})
	}
	return all
}

func TestCompare(t *testing.T) {
	for _, c := range []struct {
		input, output, want string
		atLeastOnce         bool
	}{
		{"", "", "<nil>", true},
		{"a1 b1 a2", "b1 a1 a2", "<nil>", true},
		{"a1 a2 a1", "a1 a2 a1", "<nil>", false},
		{"a1 a1", "a1 a1 a1", `duplicated records: [{"a" "1"}]`, false},
		{"a1 a2 a3", "a1 a2 a1 a2 a3", `duplicated records: [{"a" "1"} {"a" "2"}]`, true},
		{"a1 a1", "a1", `lost records: [{"a" "1"}]`, false},
		{"a1 a2 a3", "a3 a1 a2", `reordered records: [{"a" "1"} {"a" "2"}]`, false},
		{"a1", "b1", "lost records: [{\"a\" \"1\"}]\nunexpected records: [{\"b\" \"1\"}]", false},
		{"a b c d e f", "", `lost records: 6, beginning with [{"a" ""} {"b" ""} {"c" ""} {"d" ""} {"e" ""}]`, false},
	} {
		d := pawltest.Compare(records(c.input), records(c.output))
		if got := fmt.Sprint(d.ExactlyOnce()); got != c.want || (d.AtLeastOnce() == nil) != c.atLeastOnce {
			t.Errorf("%q to %q: got %s and, at least once, %v; want %s", c.input, c.output, got, d.AtLeastOnce(), c.want)
		}
	}
}
