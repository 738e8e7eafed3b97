package samefile

import (
	"errors"
	"os"
	"testing"
)

func TestIs(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.WriteFile("a", nil, 0o600), os.WriteFile("b", nil, 0o600), os.Symlink("a", "link")); err != nil {
		t.Fatal(err)
	}
	for paths, want := range map[[2]string]bool{
		{"a", "link"}: true, {"new", "./new"}: true,
		{"a", "b"}: false, {"a", "new"}: false, {"", ""}: false, {os.DevNull, os.DevNull}: false,
	} {
		if Is(paths[0], paths[1]) != want {
			t.Errorf("%q: want %t", paths, want)
		}
	}
}
