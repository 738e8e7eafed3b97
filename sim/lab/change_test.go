package lab

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
)

// TestCheckChange runs make check-change in a copy of the tree: with no change, with a bug, and with its repair.
func TestCheckChange(t *testing.T) {
	longtest.Skip(t)
	dir := t.TempDir()
	const copyTree = `cd "$0" && git ls-files -z -c -o --exclude-standard | tar -c --null -T - | tar -x -C "$1"`
	const commit = "git add . && git -c user.name=test -c user.email=test@example.com commit -qm base && "
	run(t, exec.Command("sh", "-c", copyTree, root, dir))
	requireOutput(t, dir, "git init -q && "+commit+"make check-change || echo failed", "untested: \nfailed")

	out := requireOutput(t, dir, "git apply sim/lab/revocation.patch && make check-change || echo failed",
		"FAIL: seed\nreproduce: bin/change.exe run\nfailed")
	repeat := "bin/change.exe " + reproduce.FindStringSubmatch(out)[1]
	requireOutput(t, dir, repeat, "seed …: violation")

	_, seed, _ := strings.Cut(repeat, "--seed ")
	repair := "git apply -R sim/lab/revocation.patch && make check-change CHANGE=--time=1s SEED=" + seed
	requireOutput(t, dir, commit+repair, "ok: no run failed; they reached 2 of 2")
}
