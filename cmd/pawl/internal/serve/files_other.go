//go:build !unix

package serve

import "math"

// openFiles returns the open file limit, which is treated as unlimited on this platform.
func openFiles() uint64 { return math.MaxUint64 }
