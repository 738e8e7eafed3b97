//go:build deb

package packaging

import (
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// TestDebianPackage installs the package on this machine and removes it again.
func TestDebianPackage(t *testing.T) {
	const pawl, unit, config = "/usr/bin/pawl", "/usr/lib/systemd/system/pawl.service", "/etc/pawl/server.properties"
	if _, err := user.Lookup("pawl"); err == nil || os.Geteuid() != 0 || exists(pawl) || exists("/etc/pawl") || exists("/var/lib/pawl") {
		t.Fatal("this test needs root, on a machine without pawl's package, user or data")
	}
	deb := buildRelease(t, "linux") + "/pawl_1.2.3_" + runtime.GOARCH + ".deb"
	t.Cleanup(func() {
		run(t, "/", "dpkg", "--purge", "pawl")
		check(t, os.RemoveAll("/var/lib/pawl"))
		run(t, "/", "userdel", "pawl")
	})
	run(t, "/", "dpkg", "--install", deb)

	if out := run(t, "/", "systemd-analyze", "verify", unit); strings.Contains(out, "pawl") {
		t.Errorf("systemd-analyze: %s", out)
	}
	run(t, "/", "bash", "-ec", "source /usr/share/bash-completion/completions/pawl; complete -p pawl")
	run(t, "/", "grep", "-q", "^#compdef pawl", "/usr/share/zsh/vendor-completions/_pawl")
	run(t, "/", "grep", "-q", "^complete -c pawl", "/usr/share/fish/vendor_completions.d/pawl.fish")

	setting := func(key string) string {
		return regexp.MustCompile(`(?m)^` + key + `=(.*)`).FindStringSubmatch(read(t, unit))[1]
	}
	startService := func() (addr string, stop func()) {
		asUser := []string{"--reuid", setting("User"), "--regid", setting("User"), "--init-groups", "--no-new-privs"}
		cmd := exec.Command("setpriv", append(asUser, strings.Fields(setting("ExecStart"))...)...)
		cmd.Dir = "/"
		return serveOnLoopback(t, cmd)
	}
	addr, stop := startService()
	produce(t, pawl, addr)
	stop()

	edited := read(t, config) + "num.partitions=2\n"
	check(t, os.WriteFile(config, []byte(edited), 0o644))
	run(t, "/", "dpkg", "--install", deb)
	if read(t, config) != edited {
		t.Error("an upgrade replaced the configuration")
	}
	if access := run(t, "/", "stat", "--format=%a %G", "/etc/pawl"); access != "750 pawl\n" {
		t.Errorf("/etc/pawl has mode and group %s", access)
	}
	addr, stop = startService()
	consume(t, pawl, addr)
	stop()

	run(t, "/", "dpkg", "--purge", "pawl")
	if exists(pawl) || exists(config) || !exists("/var/lib/pawl/meta.properties") {
		t.Error("a purge must remove the binary and the configuration, and keep the data")
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
