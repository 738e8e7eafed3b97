//go:build linux || darwin

package host

import (
	"time"

	"golang.org/x/sys/unix"
)

// threadCPUTime returns the CPU time of the calling thread.
func threadCPUTime() time.Duration {
	var t unix.Timespec
	unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // cannot fail for this clock
	return time.Duration(t.Nano())
}
