package wire

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ErrNotKafka.
var ErrForeign = ErrNotKafka

// Deprecated: Use CheckProtocol.
func Hello(prefix []byte) error { return CheckProtocol(prefix) }

// Deprecated: Use EagerLinkCount.
const Links = EagerLinkCount

// Deprecated: Use Complete.
func (o *Order[T]) Answer(seq uint64, resp Response) { o.Complete(seq, resp) }
