//go:build unix

package descriptors

import (
	"math"
	"syscall"
)

// Limit returns how many file descriptors the process may open.
func Limit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return assumedLimit
	}
	return int(min(limit.Cur, math.MaxInt32))
}
