// Package scripttest finds the data-driven test scripts of a package.
package scripttest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Walk runs f in a subtest for each script below dir. Unlike datadriven.Walk it
// ignores the directories in which rapid and the Go fuzzer save failing inputs.
func Walk(t *testing.T, dir string, f func(t *testing.T, path string)) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name := entry.Name()
		path := filepath.Join(dir, name)
		switch {
		case isEditorFile(name):
		case !entry.IsDir():
			t.Run(name, func(t *testing.T) { f(t, path) })
		case name != "rapid" && name != "fuzz":
			t.Run(name, func(t *testing.T) { Walk(t, path, f) })
		}
	}
}

func isEditorFile(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "#") || strings.HasSuffix(name, "~")
}
