//go:build scale && linux

package connections

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// process reads the resource usage of a running process.
type process struct {
	t   *testing.T
	pid int
}

// cpu returns the CPU time of all threads.
func (p process) cpu() time.Duration {
	var used unix.Timespec
	if err := unix.ClockGettime(^int32(p.pid)<<3|2, &used); err != nil { // as clock_getcpuclockid(3)
		p.t.Fatal(err)
	}
	return time.Duration(used.Nano())
}

func (p process) residentBytes() int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.pid))
	if err != nil {
		p.t.Fatal(err)
	}
	pages, err := strconv.Atoi(strings.Fields(string(text))[1])
	if err != nil {
		p.t.Fatal(err)
	}
	return pages * os.Getpagesize()
}

func (p process) descriptors() int {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.pid))
	if err != nil {
		p.t.Fatal(err)
	}
	return len(entries)
}
