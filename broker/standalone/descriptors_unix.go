//go:build unix

package standalone

import (
	"math"
	"syscall"
)

// descriptorLimit returns how many file descriptors the process may open.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return assumedDescriptorLimit
	}
	return int(min(limit.Cur, math.MaxInt32))
}
