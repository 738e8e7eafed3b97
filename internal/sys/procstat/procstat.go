// Package procstat reads the resource use of a process from Linux's /proc. On other
// systems its functions return errors.
package procstat

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// CPU returns the user and system time of a process.
func CPU(pid int) (time.Duration, error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	stat, err := process.Stat()
	return time.Duration(stat.CPUTime() * float64(time.Second)), err
}

// MemoryBytes returns a field of /proc/PID/status, such as VmRSS or its peak, VmHWM.
func MemoryBytes(pid int, name string) (int64, error) {
	kib, err := Field(procPath(pid, "status"), name+":")
	return kib << 10, err
}

// ResetPeakMemory sets VmHWM to the current resident size. "5" is the clear_refs command for that.
func ResetPeakMemory(pid int) error { return os.WriteFile(procPath(pid, "clear_refs"), []byte("5"), 0) }

// ReadBytes returns how much a process has caused to be read from storage.
func ReadBytes(pid int) (int64, error) { return Field(procPath(pid, "io"), "read_bytes:") }

// Field returns the number after a label in a file such as /proc/meminfo.
func Field(file, label string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == label {
			return strconv.ParseInt(fields[1], 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no field %q", file, label)
}

func procPath(pid int, file string) string { return fmt.Sprintf("/proc/%d/%s", pid, file) }
