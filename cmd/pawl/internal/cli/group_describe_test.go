package cli

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/kclient"
)

func TestDescribedGroupMarksAnIncompleteLag(t *testing.T) {
	for _, lag := range []int64{0, -1} {
		d, err := newDescribedGroup(&kclient.Group{Positions: []*kclient.Position{{Lag: 5}, {Lag: lag}}})
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		d.write(&text)
		if unknown := lag < 0; d.Lag != 5 || d.LagIncomplete != unknown || strings.Contains(text.String(), "lower bound") != unknown {
			t.Errorf("lags 5 and %d give %+v:\n%s", lag, d, &text)
		}
	}
}

func TestLagWithoutACommitIsALowerBound(t *testing.T) {
	for _, hasRecords := range []bool{false, true} {
		d, err := newDescribedGroup(&kclient.Group{Positions: []*kclient.Position{{Committed: -1, End: 500, HasRecords: hasRecords}}})
		if err != nil || d.LagIncomplete != hasRecords {
			t.Errorf("with HasRecords %t, got %+v, %v", hasRecords, d, err)
		}
	}
}
