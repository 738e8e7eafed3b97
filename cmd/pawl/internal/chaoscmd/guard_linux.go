package chaoscmd

import (
	"bytes"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process the parent of every descendant that loses its own, such as a daemon.
func adoptOrphans() { unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// terminate sends SIGTERM to a process group, and to the descendants of this process that have left it.
func terminate(group int) {
	unix.Kill(-group, unix.SIGTERM)
	type process struct{ pid, group int }
	byParent := map[int][]process{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
			var state string
			var parent, group int
			fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &parent, &group)
			byParent[parent] = append(byParent[parent], process{pid, group})
		}
	}
	for queue := byParent[os.Getpid()]; len(queue) > 0; queue = append(queue[1:], byParent[queue[0].pid]...) {
		if queue[0].group != group {
			unix.Kill(queue[0].pid, unix.SIGTERM)
		}
	}
}

// hasDescendants reaps the children that have exited, and reports whether any is left.
func hasDescendants(int) bool {
	for {
		if pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil); pid <= 0 {
			return err != unix.ECHILD
		}
	}
}

// killOrphans kills and reaps the children of this process, and then theirs, until there is none that it may kill.
func killOrphans() {
	for killed := true; killed; {
		killed = false
		for _, pid := range children() {
			if unix.Kill(pid, unix.SIGKILL) == nil {
				unix.Wait4(pid, nil, 0, nil)
				killed = true
			}
		}
	}
}

// children includes those that have exited. Their ids cannot be reused before they are reaped.
func children() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		// Waitid fails for a process that is not a child.
		pid, err := strconv.Atoi(entry.Name())
		if err == nil && unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
