package kernel

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use EventType.
type What = EventType

// Deprecated: Use Line.
func (t *Trace) Say(source, text string) { t.Line(source, text) }

// Deprecated: Use Printing.
func (t *Trace) Wanted() bool { return t.Printing() }
