package cli_test

import (
	"encoding/json"
	"testing"
)

func TestSearchVariesRunsAndIsRepeatable(t *testing.T) {
	type summary struct{ Runs, Varied, Features int }
	search := func() (s summary) {
		status, out, errs := pawlsim("search", "--duration", "200ms", "--faults", "kill,power", "--set", "every_ms.kill=50", "--runs", "8", "--json")
		if err := json.Unmarshal([]byte(out), &s); status != 0 || err != nil {
			t.Fatalf("status %d, %v: %s%s", status, err, out, errs)
		}
		return s
	}
	first := search()
	if first.Runs != 8 || first.Varied == 0 || first.Features == 0 {
		t.Errorf("%+v, want 8 runs, some of them varied, and features", first)
	}
	if second := search(); second != first {
		t.Errorf("%+v, then %+v", first, second)
	}
}
