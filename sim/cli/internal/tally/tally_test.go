package tally

import "testing"

func TestEveryClassCountsAgainstTheCheckedShare(t *testing.T) {
	var c Counts
	for class := Checked; class <= Unknown; class++ {
		for range Unknown - class + 1 {
			c.Add(class)
		}
	}
	const want = "7 fully checked (25%), 6 excused, 5 waived, 4 ended early, 2 known issues, 3 failed, 1 unknown"
	if c.String() != want {
		t.Errorf("got %q, want %q", c, want)
	}
	if err := c.Require(25); err != nil {
		t.Error(err)
	}
	if c.Require(26) == nil {
		t.Error("25% passes for 26%")
	}
}
