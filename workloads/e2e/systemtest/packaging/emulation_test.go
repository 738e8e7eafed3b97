//go:build qemu

package packaging

import (
	"os/exec"
	"regexp"
	"testing"
)

const emulator = "qemu-aarch64"

func TestArm64KeepsRecordsAfterKill(t *testing.T) {
	pawl, dir, ip := repository+"/bin/arm64/pawl", t.TempDir(), loopbackIP()
	t.Setenv("PAWL_BROKERS", ip+":9092")
	serve := func() *exec.Cmd {
		return exec.CommandContext(t.Context(), emulator, pawl, "serve", "--data-dir", dir, "--listen", ip+":9092", "--http", ip+":9644")
	}
	killed := serve()
	killed.Stderr = t.Output()
	check(t, killed.Start())
	t.Cleanup(func() { killed.Wait() })
	awaitOK(t, ip+":9644/ready")
	run(t, "/", "sh", "-c", `seq 10000 | "$0" "$1" produce numbers --timeout 2m`, emulator, pawl)
	check(t, killed.Process.Kill())
	killed.Wait()

	defer startBroker(t, serve())()
	awaitOK(t, ip+":9644/ready")
	got := run(t, "/", emulator, pawl, "consume", "numbers", "--count", "10000", "--timeout", "2m")
	if got != run(t, "/", "seq", "10000") {
		t.Errorf("the consumed records differ from the produced ones:\n%.200s", got)
	}
}

func TestArm64HasTheSameTraceHash(t *testing.T) {
	hash := func(command ...string) string {
		out := run(t, repository, append(command, "run", "--seed", "1", "--nodes", "3", "--size", "full", "--json")...)
		return regexp.MustCompile(`"trace_hash": ?"\w+"`).FindString(out)
	}
	native, emulated := hash("bin/pawlsim"), hash(emulator, "bin/arm64/pawlsim")
	if native == "" || emulated != native {
		t.Fatalf("arm64 has %s, and this machine %s", emulated, native)
	}
	t.Log(native)
}
