package lastcopy

import (
	"errors"
	"testing"
)

func copiesOf(ids ...ID) Copies {
	copies := Copies{}
	for _, id := range ids {
		copies.Scan("a log", append(id.Value(), valuePrefix+"1"...)) // a truncated value is no copy
	}
	return copies
}

// Records 0 and 1 are acknowledged, and record 2 is not.
func TestChecker(t *testing.T) {
	isFirst := func(id ID) bool { return id == 0 }
	for _, test := range []struct {
		name, want string
		run        func(*Checker)
	}{
		{"kept", "", func(c *Checker) { c.Check(copiesOf(0, 1)) }},
		{"removed", CheckKept, func(c *Checker) { c.Check(copiesOf(0, 2)) }},
		{"compacted", "", func(c *Checker) { c.Add("t", "a"); c.Check(copiesOf(1)) }},
		{"compacted by another topic", CheckKept, func(c *Checker) { c.Add("u", "a"); c.Check(copiesOf(1)) }},
		{"given up", "", func(c *Checker) { c.Release("t", isFirst); c.Check(copiesOf(1)) }},
		{"more than was given up", CheckKept, func(c *Checker) { c.Release("t", isFirst); c.Check(copiesOf()) }},
		{"destroyed", "", func(c *Checker) { c.Destroyed(copiesOf(1)); c.Check(copiesOf(1)) }},
		{"more than was destroyed", CheckKept, func(c *Checker) { c.Destroyed(copiesOf(1)); c.Check(copiesOf()) }},
		{"served", "", func(c *Checker) { c.CheckServed("t", copiesOf(0, 1), nil) }},
		{"skipped", CheckReported, func(c *Checker) { c.CheckServed("t", copiesOf(1), nil) }},
		{"stalled", CheckReported, func(c *Checker) { c.CheckServed("t", copiesOf(0, 1), errors.New("stalled")) }},
	} {
		got := ""
		c := &Checker{Violate: func(check, _ string, _ ...any) { got = check }}
		c.Acknowledged(c.Add("t", "a"))
		c.Acknowledged(c.Add("t", "b"))
		c.Add("t", "c")
		if test.run(c); got != test.want {
			t.Errorf("%s: violation %q, want %q", test.name, got, test.want)
		}
	}
}
