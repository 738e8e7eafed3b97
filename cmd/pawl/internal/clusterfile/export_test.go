package clusterfile

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestAwkwardNamesSurviveAnExport(t *testing.T) {
	parts := append(strings.Fields(`<< = ~ null true no y 1 0x1 010 1e3 .inf .nan 1:30 2001-01-01 - --- ... ? : # & * ! !!str | > % @ ' " \ [ ] { } , a é`),
		" ", "\t", "\n", "\r", "\x00", "\u0085", "\u2028", "\ufeff", "\xff")
	check := func(t rapid.TB, name string) {
		s := spec{
			groups: map[string]settings{name: {"share.auto.offset.reset": {value: name}}},
			quotas: map[entity]settings{{name}: {"producer_byte_rate": {value: "1"}}},
		}
		var file strings.Builder
		if err := s.export(&file); err != nil {
			t.Fatalf("%q: %v", name, err)
		}
		got, err := parse(strings.NewReader(file.String()))
		if err != nil || got.groups[name]["share.auto.offset.reset"].value != name || !slices.Equal(keys(got.quotas), keys(s.quotas)) {
			t.Fatalf("%q: got %+v, %v from\n%s", name, got, err, &file)
		}
	}
	for _, name := range parts {
		check(t, name)
	}
	rapid.Check(t, func(t *rapid.T) {
		check(t, strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 1, 4).Draw(t, "parts"), ""))
	})
}
