//go:build soak

package soak

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// usage is the resources that a node holds, measured from outside the process.
type usage struct {
	diskBytes     int64 // including unlinked files that are still open
	descriptors   int
	residentBytes int64
}

// monitor samples the nodes once a second and keeps the highest values.
type monitor struct {
	t    *testing.T
	mu   sync.Mutex
	peak usage
	err  error // the latest; samples fail while a node is down
}

func startMonitor(t *testing.T, nodes []*testcluster.Node) *monitor {
	m := &monitor{t: t}
	go func() {
		for tick := time.Tick(time.Second); t.Context().Err() == nil; <-tick {
			for _, n := range nodes {
				m.add(measure(n))
			}
		}
	}()
	return m
}

func (m *monitor) add(u usage, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.err = err
		return
	}
	m.peak = usage{max(m.peak.diskBytes, u.diskBytes), max(m.peak.descriptors, u.descriptors), max(m.peak.residentBytes, u.residentBytes)}
}

// takePeak returns the highest values since the previous call.
func (m *monitor) takePeak() (peak usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if peak, m.peak = m.peak, (usage{}); peak == (usage{}) {
		m.t.Fatalf("no node could be measured: %v", m.err)
	}
	return peak
}

func measure(n *testcluster.Node) (u usage, err error) {
	proc := fmt.Sprint("/proc/", n.PID())
	statm, err := os.ReadFile(proc + "/statm")
	if err != nil {
		return u, err
	}
	var totalPages, residentPages int64
	if _, err := fmt.Sscan(string(statm), &totalPages, &residentPages); err != nil {
		return u, err
	}
	u.residentBytes = residentPages * int64(os.Getpagesize())
	if u.diskBytes, err = n.DiskBytes(); err != nil {
		return u, err
	}
	links, err := filepath.Glob(proc + "/fd/*")
	u.descriptors = len(links)
	for _, link := range links { // errors mean that the descriptor was closed meanwhile
		if path, _ := os.Readlink(link); strings.HasSuffix(path, " (deleted)") {
			if info, err := os.Stat(link); err == nil {
				u.diskBytes += info.Size()
			}
		}
	}
	return u, err
}

// cpuTime returns the user and system time of a process; see proc_pid_stat(5).
func cpuTime(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	const utimeField, clockTick = 13, 10 * time.Millisecond
	var user, system time.Duration
	_, err = fmt.Sscan(strings.Join(strings.Fields(string(stat))[utimeField:], " "), &user, &system)
	return (user + system) * clockTick, err
}
