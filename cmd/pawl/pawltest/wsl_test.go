package pawltest_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/wsl"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func TestWindowsNeedsAClusterInMemory(t *testing.T) {
	wsl.GOOS = "windows"
	defer func() { wsl.GOOS = runtime.GOOS }()
	pawltest.Start(t, pawltest.InMemory()).CreateTopic("orders", 1)

	var onDisk fakeT
	defer onDisk.finish()
	defer func() {
		if failure := fmt.Sprint(recover()); !strings.Contains(failure, "use WSL 2") {
			t.Errorf("a cluster on disk: got %s, want a failure that names WSL", failure)
		}
	}()
	pawltest.Start(&onDisk)
}
