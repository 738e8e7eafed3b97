// Package mutantswitch selects the active mutant in code that package mutate has rewritten. A mutant is a numbered,
// deliberate bug, and one binary contains many. For example, a < b becomes mutantswitch.Less(7, a, b), which has the
// original result unless mutant 7 or 8 is active.
//
// The code asks whether a mutant is active (queries it) only when the mutant would change the result. So a run that
// never queries a mutant cannot kill it.
package mutantswitch

import "cmp"

// Most bounds the number of mutants.
const Most = 1 << 17

var (
	active          int          // the active mutant, or 0
	queries         [Most]uint32 // how often each mutant was queried while none was active
	failedAssertion string       // the first assertion that failed
	silent          bool         // failed assertions do not panic
	onFirstQuery    func(n int)  // or nil
)

// Set activates mutant n, or none if n is 0, and resets Asked and Failed. Mutants are
// numbered from 1. From the first call on, failed assertions are silent.
func Set(n int) { active, queries, failedAssertion, silent = n, [Most]uint32{}, "", true }

// Asked returns how often each mutant would have changed a result since Set(0).
func Asked() []uint32 { return queries[:] }

// Failed returns the first assertion that failed, or "".
func Failed() string { return failedAssertion }

// Silent records a failed assertion and reports whether to suppress its panic. Package assert calls it in a build
// of package mutate.
func Silent(what string) bool {
	if silent {
		failedAssertion = cmp.Or(failedAssertion, what)
	}
	return silent
}

// On reports whether mutant n is active. While none is, it counts the query for Asked.
func On(n int) bool {
	if active == 0 {
		if queries[n] == 0 && onFirstQuery != nil {
			onFirstQuery(n)
		}
		queries[n]++
	}
	return n == active
}

// Integer is the constraint of the off-by-one mutations.
type Integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// Less is a < b, or a <= b with mutant n, or a < b-1 with mutant n+1. On is queried only for the one
// value of a at which the mutant has another result.
func Less[T Integer](n int, a, b T) bool {
	inverted := a == b && On(n) || a < b && a+1 == b && On(n+1)
	return (a < b) != inverted
}

// AtMost is a <= b, or a < b with mutant n, or a <= b+1 with mutant n+1.
func AtMost[T Integer](n int, a, b T) bool {
	inverted := a == b && On(n) || a > b && a-1 == b && On(n+1)
	return (a <= b) != inverted
}

// More is a > b, or a >= b with mutant n, or a > b+1 with mutant n+1.
func More[T Integer](n int, a, b T) bool { return Less(n, b, a) }

// AtLeast is a >= b, or a > b with mutant n, or a >= b-1 with mutant n+1.
func AtLeast[T Integer](n int, a, b T) bool { return AtMost(n, b, a) }

// Up is a, or one more with mutant n.
func Up[T Integer](n int, a T) T {
	if On(n) {
		a++
	}
	return a
}

// Down is a, or one less with mutant n.
func Down[T Integer](n int, a T) T {
	if On(n) {
		a--
	}
	return a
}

// Other is a, or b with mutant n.
func Other[T comparable](n int, a, b T) T {
	if a != b && On(n) {
		return b
	}
	return a
}

// Max is the greater, or the lesser with mutant n.
func Max[T cmp.Ordered](n int, a, b T) T { return Other(n, max(a, b), min(a, b)) }

// Min is the lesser, or the greater with mutant n.
func Min[T cmp.Ordered](n int, a, b T) T { return Other(n, min(a, b), max(a, b)) }
