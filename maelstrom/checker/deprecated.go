package checker

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use PassesMaelstrom.
func (v Verdict) Maelstrom(availability float64) bool { return v.PassesMaelstrom(availability) }
