package offline_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/offline"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestReadOnlyFileSystem(t *testing.T) {
	dir := stopped(t)
	offline.FailLocksAsReadOnly(t)
	want := func(wantCode int, text string, args ...string) {
		t.Helper()
		if out, errs, code := run(t, append(args, dir)...); code != wantCode || !strings.Contains(out+errs, text) {
			t.Errorf("%v: exit %d, %.200q, %q; want exit %d and %q", args, code, out, errs, wantCode, text)
		}
	}

	// A broker may be using the directory through another mount.
	lock, err := vfs.Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	want(cli.ExitFailure, "stop the broker first", "check", "--data-dir")
	want(cli.ExitFailure, "stop the broker first", "dump", "--records")
	lock.Close()

	for range 2 { // with a lock file, and without
		want(cli.ExitOK, `"offset":2`, "dump", "--records")
		want(cli.ExitOK, "ok\n", "check", "--data-dir")
		want(cli.ExitFailure, "the logs are intact", "recover", "logs", "--dry-run", "--data-dir")
		want(cli.ExitFailure, "remount it read-write", "recover", "logs", "--yes", "--data-dir")
		if err := os.RemoveAll(filepath.Join(dir, ".lock")); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Remove(filepath.Join(dir, "checkpoint")); err != nil {
		t.Fatal(err)
	}
	want(cli.ExitOK, "Nothing was changed", "recover", "logs", "--dry-run", "--data-dir")
}
