//go:build unix

package standalone

import (
	"math"
	"syscall"
)

func descriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return assumedDescriptorLimit
	}
	return int(min(limit.Cur, math.MaxInt32))
}
