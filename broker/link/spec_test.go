package link

import (
	"bytes"
	"testing"
)

func TestPatternsMatchWholeNames(t *testing.T) {
	selects := selector([]string{"a|ab", `log-\d*`}, []string{"log-0"})
	for name, want := range map[string]bool{"a": true, "ab": true, "abc": false, "ba": false, "log-1": true, "log-0": false, "log-01": true} {
		if got := selects(name); got != want {
			t.Errorf("%s: selected is %t", name, got)
		}
	}
	for pattern, valid := range map[string]bool{
		".*": true, `a\d*`: true, "[a-z]*": true, "*": false, "a*": false, "log-*": false, "(": false, "": false,
		"a,b": false, "a{1,2},b": false, "a{1,2}": true, "[^,]+": true, `a\,b`: true,
	} {
		if err := (Spec{Bootstrap: []string{"a:1"}, Topics: []string{pattern}}).Validate(); (err == nil) != valid {
			t.Errorf("%q: %v", pattern, err)
		}
	}
}

func FuzzParseSpec(f *testing.F) {
	f.Add([]byte(`{"bootstrap":["a:1"],"topics":["a.*","\\Qb"],"exclude_groups":["c"],"skip":["acls"],"settings":{"retention.ms":"-1"}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		spec, err := ParseSpec(text)
		if err != nil {
			return
		}
		selector(spec.Topics, spec.ExcludeTopics)("a")
		selector(spec.Groups, spec.ExcludeGroups)("a")
		if again, err := ParseSpec(spec.Encode()); err != nil || !bytes.Equal(again.Encode(), spec.Encode()) {
			t.Errorf("%s becomes %s: %v", spec.Encode(), again.Encode(), err)
		}
	})
}
