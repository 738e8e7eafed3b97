//go:build !unix

package cli

import "time"

var began = time.Now()

// cpu returns the wall time since the process started. It stands in for the CPU time on systems
// without getrusage.
func cpu() time.Duration { return time.Since(began) }
