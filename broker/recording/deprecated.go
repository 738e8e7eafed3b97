package recording

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use BuildID.
func Code() string { return BuildID() }
