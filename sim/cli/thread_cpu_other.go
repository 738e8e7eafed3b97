//go:build !linux && !darwin

package cli

import "time"

// threadCPU returns an upper bound of the CPU time of the calling thread.
func threadCPU() time.Duration { return cpu() }
