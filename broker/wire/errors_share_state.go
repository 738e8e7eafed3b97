package wire

import "errors"

// ErrFencedStateEpoch means that a share partition has been initialized again since the sender read its
// state (KIP-932).
var ErrFencedStateEpoch = errors.New("fenced state epoch")
