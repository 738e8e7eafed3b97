//go:build !linux && !darwin

package host

import "time"

// threadCPUTime returns 0, since the CPU time of a thread is not measured on this system.
func threadCPUTime() time.Duration { return 0 }
