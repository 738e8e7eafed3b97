package offline

import (
	"strings"
	"testing"
)

func TestPlanWarnsOfForgottenProducers(t *testing.T) {
	for name, c := range map[string]struct {
		loss partitionLoss
		want bool
	}{
		"unknown start":       {partitionLoss{Start: 5, End: 9, StartUnknown: true}, true},
		"no deleted records":  {partitionLoss{Start: 0, End: 9, StartUnknown: true}, false},
		"only a lost segment": {partitionLoss{Start: 5, End: 9, Lost: []offsetRange{{6, 7}}}, false},
	} {
		var out strings.Builder
		c.loss.describe(&out)
		if warns := strings.Contains(out.String(), "producers may be forgotten"); warns != c.want {
			t.Errorf("%s:\n%s", name, &out)
		}
	}
}
