package replication

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/internal/checks"
)

// Violation is a broken invariant.
type Violation struct {
	Check string // the name of the check
	Text  string
	About []any // the arguments of Text, which may include partitions and nodes
}

// Class returns a key that is equal for violations of the same kind: the check and its
// message without numbers and details.
func (v *Violation) Class() string {
	text := v.Text
	// The details follow the first colon or semicolon. Assertions and panics keep their whole text.
	if v.Check != "assertion" && v.Check != "no panic" {
		if i := strings.IndexAny(text, ":;"); i >= 0 {
			text = text[:i]
		}
	}
	words := strings.Fields(text)
	words = slices.DeleteFunc(words, func(w string) bool { return strings.ContainsAny(w, "0123456789") })
	return strings.Join(append([]string{v.Check + ":"}, words...), " ")
}

// violations keeps the first violation of a run.
type violations struct {
	firstViolation *Violation
	// OnIgnored, if set, gets the arguments of each violation of a check that is off.
	OnIgnored func(about []any)
}

// Violate records a violation, unless one is already recorded or the check is off.
func (c *violations) Violate(check, format string, args ...any) {
	if checks.IsOff(check) {
		if c.OnIgnored != nil {
			c.OnIgnored(args)
		}
	} else if c.firstViolation == nil && !isBlind(check) {
		c.firstViolation = &Violation{Check: check, Text: fmt.Sprintf(format, args...), About: args}
	}
}

// First returns the first violation, or nil.
func (c *violations) First() *Violation { return c.firstViolation }
