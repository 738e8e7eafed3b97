package assert

// onReached is the callback of Reached, or nil. It is set once, before any node runs.
var onReached func(mark string)

// Reached marks a coverage point: a rare path that the nightly simulation must execute. mark is its
// constant name, such as "journal: torn tail truncated".
func Reached(mark string) {
	if onReached != nil {
		onReached(mark)
	}
}

// CountReached makes every call of Reached call f. The simulator, which runs on one goroutine, uses it
// to count coverage points. Production does not call it.
func CountReached(f func(mark string)) { onReached = f }
