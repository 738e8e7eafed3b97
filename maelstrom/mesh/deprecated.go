package mesh

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ErrTimeout.
var ErrSilent = ErrTimeout

// Deprecated: Use FrameKind.
type What = FrameKind
