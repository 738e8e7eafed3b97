package change

import (
	"os"
	"reflect"
	"strings"
	"testing"
)

func TestLinesFollowRenamedFiles(t *testing.T) {
	enterRepository(t)
	if err := os.Remove("core/a.go"); err != nil {
		t.Fatal(err)
	}
	write(t, "moved/b.go", strings.Replace(core, "n++", "n += 1", 1))
	write(t, "core/new.go", "package core\n\n// G is new.\nfunc G() {}\n")
	write(t, "core/new_test.go", "package core\n")
	run(t, "git", "mv", "cmd/pawl/main.go", "cmd/pawl/pawl.go")
	status := run(t, "git", "status", "--porcelain")

	got, err := Lines(".", "HEAD")
	if err != nil {
		t.Fatal(err)
	}
	if want := (map[string]map[int]bool{"moved/b.go": {7: true}, "core/new.go": {1: true, 4: true}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if after := run(t, "git", "status", "--porcelain"); after != status {
		t.Errorf("the index has changed from\n%s\nto\n%s", status, after)
	}
}

func TestLinesRejectWhatIsNoCommit(t *testing.T) {
	enterRepository(t)
	for _, base := range []string{"v9", "--stat", "core"} {
		if _, err := Lines(".", base); err == nil || !strings.Contains(err.Error(), "is not a commit") {
			t.Errorf("%s: got %v", base, err)
		}
	}
}
