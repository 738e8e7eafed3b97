package testcluster

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
)

// Build compiles pawl from the source tree that contains dir and returns the path
// of the binary. Calling it in each test is cheap: only the first call links.
func Build(t testing.TB, dir string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "pawl")
	if err := BuildTo(binary, dir); err != nil {
		t.Fatal(err)
	}
	return binary
}

// BuildTo is Build for a TestMain. The path of the binary must be absolute.
func BuildTo(binary, dir string) error {
	// Unlike go build, go run keeps the executable in the build cache. With -exec it
	// runs `cp EXECUTABLE binary` instead of pawl.
	cmd := exec.Command("go", "run", "-exec", "cp", "github.com/pawlbroker/pawl/cmd/pawl", binary)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build pawl in %s: %w\n%s", dir, err, out)
	}
	return nil
}
