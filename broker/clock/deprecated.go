package clock

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use PopDue.
func (d *Deadlines[T]) Due(now Instant) (value T, ok bool) { return d.PopDue(now) }
