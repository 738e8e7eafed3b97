package statetest

import "testing"

func TestAStateThatNoCaseReachesIsAnError(t *testing.T) {
	counts := map[string]int{"fork": 1}
	if err := requireKinds(counts, []string{"fork"}); err != nil {
		t.Error(err)
	}
	if requireKinds(counts, []string{"fork", "open transaction"}) == nil {
		t.Error("a generator without open transactions passes")
	}
}
