// Package lever selects the active mutant in code that package mutate has
// rewritten. Each mutation site has a number and keeps its original behaviour
// unless that number is set.
//
// A site is queried only when its mutation would change the result, so a run
// that never queries a mutant cannot kill it.
package lever

import "cmp"

// Most is how many mutants there can be.
const Most = 1 << 15

var (
	active int          // the mutant that is the code; 0 is none
	asked  [Most]uint32 // how often each would have been, while there is none
	failed string
)

// Set makes one mutant the code, or none, and forgets what was noted. Mutants are
// numbered from 1.
func Set(n int) { active, asked, failed = n, [Most]uint32{}, "" }

// Asked is how often each mutant would have made a difference since Set(0).
func Asked() []uint32 { return asked[:] }

// Failed is the first assertion that has failed, or empty.
func Failed() string { return failed }

// Silent takes an assertion that has failed, so that it says nothing.
func Silent(what string) bool {
	failed = cmp.Or(failed, what)
	return true
}

// On says whether a mutant is the code.
func On(n int) bool {
	if active == 0 {
		asked[n]++
	}
	return n == active
}

// Integer is what can be one more or less.
type Integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// Less is a < b, or a <= b with mutant n, or a < b-1 with the next.
func Less[T Integer](n int, a, b T) bool {
	return a < b != (a == b && On(n) || a < b && a+1 == b && On(n+1))
}

// AtMost is a <= b, or a < b with mutant n, or a <= b+1 with the next.
func AtMost[T Integer](n int, a, b T) bool {
	return a <= b != (a == b && On(n) || a > b && a-1 == b && On(n+1))
}

// More is a > b, or a >= b with mutant n, or a > b+1 with the next.
func More[T Integer](n int, a, b T) bool { return Less(n, b, a) }

// AtLeast is a >= b, or a > b with mutant n, or a >= b-1 with the next.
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
