package kclient

import (
	"io"
	"testing"
)

func TestLagOfAGroupSaysWhatItOmits(t *testing.T) {
	caughtUp, behind := &Position{HasRecords: true}, &Position{Lag: 1, HasRecords: true}
	failed, noPosition := &Position{Lag: -1}, &Position{Committed: -1, Lag: -1, HasRecords: true, noPosition: true}
	uncommitted, empty := &Position{Committed: -1, HasRecords: true}, &Position{Committed: -1}
	for name, test := range map[string]struct {
		group                Group
		sum                  int64
		complete, lowerBound bool
	}{
		"all known":                {Group{Positions: []*Position{caughtUp, behind, behind}}, 2, true, false},
		"no position":              {Group{Positions: []*Position{noPosition}}, 0, false, true},
		"no position and no lag":   {Group{Positions: []*Position{noPosition, caughtUp}}, 0, false, true},
		"no position and some lag": {Group{Positions: []*Position{noPosition, behind}}, 1, true, true},
		"failed partition":         {Group{Positions: []*Position{failed, behind}}, 1, false, true},
		"failed coordinator":       {Group{Offsets: GroupOffsets{Err: io.EOF}}, 0, false, true},
		"fetched without a commit": {Group{Positions: []*Position{uncommitted}}, 0, true, true},
		"empty without a commit":   {Group{Positions: []*Position{empty}}, 0, true, false},
	} {
		if sum, complete := test.group.Lag(); sum != test.sum || complete != test.complete {
			t.Errorf("%s: Lag returns %d and %t, want %d and %t", name, sum, complete, test.sum, test.complete)
		}
		if got := test.group.LagIsLowerBound(); got != test.lowerBound {
			t.Errorf("%s: LagIsLowerBound returns %t", name, got)
		}
	}
}
