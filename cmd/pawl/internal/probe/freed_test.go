package probe

import (
	"strings"
	"testing"
)

func TestFreedAdvisesToTrimMoreWhileFull(t *testing.T) {
	for _, f := range []Freed{{0, 9, 1, true}, {5, 9, 1, true}, {0, 9, 1, false}, {5, 9, 1, false}} {
		if text := f.String(); strings.Contains(text, "trim more") != f.stillFull {
			t.Errorf("%#v: %s", f, text)
		}
	}
}
