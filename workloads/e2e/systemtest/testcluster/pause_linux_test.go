package testcluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPauseReturnsWhenAllThreadsHaveStopped(t *testing.T) {
	c := New(t, Build(t, "."), 1)
	c.Start()
	n := c.Nodes[0]
	for range 200 {
		n.Pause()
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", n.PID()))
		if err != nil || len(threads) == 0 {
			t.Fatalf("found no threads: %v", err)
		}
		for _, thread := range threads {
			if stat, err := os.ReadFile(thread); err != nil || !strings.Contains(string(stat), ") T ") {
				t.Fatalf("a thread has not stopped: %.40s, error %v", stat, err)
			}
		}
		n.Resume()
	}
}
