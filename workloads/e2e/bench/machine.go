//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pawlbroker/pawl/internal/sys/procstat"
)

// clockTick is the unit of /proc/stat.
const clockTick = 10 * time.Millisecond

// machineUsage has the counters of the whole machine at one time.
type machineUsage struct {
	at    time.Time
	cores int
	// idle and stolen are sums over the cores. Time is stolen while a core has work and the hypervisor does not run it.
	idle, stolen time.Duration
	clientCPU    time.Duration // of this process, and of the tools that it has run

	loopbackBytes, loopbackPackets int64
	diskBytes                      int64 // read and written
}

func readMachineUsage() (machineUsage, error) {
	stat, statErr := os.ReadFile("/proc/stat")
	u := machineUsage{at: time.Now(), cores: strings.Count(string(stat), "\ncpu")}
	var other, idle, ioWait, stolen time.Duration
	_, cpuErr := fmt.Sscan(strings.TrimPrefix(string(stat), "cpu"), &other, &other, &other, &idle, &ioWait, &other, &other, &stolen)
	u.idle, u.stolen = (idle+ioWait)*clockTick, stolen*clockTick

	devices, devicesErr := os.ReadFile("/proc/net/dev")
	_, loopback, _ := strings.Cut(string(devices), " lo:")
	_, loopbackErr := fmt.Sscan(loopback, &u.loopbackBytes, &u.loopbackPackets)

	readKiB, readErr := procstat.Field("/proc/vmstat", "pgpgin")
	writtenKiB, writtenErr := procstat.Field("/proc/vmstat", "pgpgout")
	u.diskBytes = (readKiB + writtenKiB) << 10

	err := errors.Join(statErr, cpuErr, devicesErr, loopbackErr, readErr, writtenErr)
	for _, who := range []int{unix.RUSAGE_SELF, unix.RUSAGE_CHILDREN} {
		var usage unix.Rusage
		err = errors.Join(err, unix.Getrusage(who, &usage))
		u.clientCPU += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return u, err
}

func (u machineUsage) capacitySince(before machineUsage) time.Duration {
	return u.at.Sub(before.at) * time.Duration(u.cores)
}

// serverCPUSince returns the CPU time of everything but the clients. It starts from the idle time, which the kernel
// measures, whereas it only samples the busy times.
func (u machineUsage) serverCPUSince(before machineUsage) time.Duration {
	return u.capacitySince(before) - (u.idle - before.idle) - (u.stolen - before.stolen) - (u.clientCPU - before.clientCPU)
}

// describeMachine returns the core count, and the CPU model and memory size if /proc has them.
func describeMachine() string {
	text := fmt.Sprint(runtime.NumCPU(), " cores")
	cpuinfo, _ := os.ReadFile("/proc/cpuinfo")
	if model := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(cpuinfo); model != nil {
		text += fmt.Sprintf(" (%s)", model[1])
	}
	if kib, err := procstat.Field("/proc/meminfo", "MemTotal:"); err == nil {
		text += fmt.Sprintf(" with %.0f GiB of memory", float64(kib)/(1<<20))
	}
	return text
}

// describeBuild returns the version of a pawl binary. One that does not run fails its cells.
func describeBuild(ctx context.Context, binary string) string {
	output, _ := exec.CommandContext(ctx, binary, "version").Output()
	line, _, _ := strings.Cut(string(output), "\n")
	return line
}
