// Package assert checks internal invariants. A failed assertion stops the node,
// because a broker with inconsistent state must not acknowledge writes. Invalid
// input, a full disk and an unreachable peer are errors, not assertion
// failures.
package assert

// A Failure is what a failed check panics with.
type Failure struct{ What string }

func (f *Failure) Error() string { return "assertion failed: " + f.What }

// That panics with a *Failure unless ok. It also runs in production, so the message what must be cheap
// to evaluate: a constant, not a Sprintf.
func That(ok bool, what string) {
	if !ok {
		fail(what)
	}
}

func fail(what string) {
	if isIgnored == nil || !isIgnored(what) {
		panic(&Failure{what})
	}
}

// isIgnored is the callback of Ignore, or nil.
var isIgnored func(what string) bool

// Ignore makes That return after a failed assertion for which f is true. The simulator uses it to show what a changed
// protocol does to clients. Production does not call it.
func Ignore(f func(what string) bool) { isIgnored = f }
