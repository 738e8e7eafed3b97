package scripttest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
)

func TestWalkIgnoresSavedFailures(t *testing.T) {
	dir := t.TempDir()
	files := fstest.MapFS{"a": {}, "a~": {}, ".a.swp": {}, "more/b": {}, "rapid/TestX/x.fail": {}, "fuzz/FuzzX/1": {}}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	var got []string
	Walk(t, dir, func(_ *testing.T, path string) { got = append(got, filepath.Base(path)) })
	if want := []string{"a", "b"}; !slices.Equal(got, want) {
		t.Errorf("visited %q, want %q", got, want)
	}
}
