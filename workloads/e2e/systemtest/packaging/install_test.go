package packaging

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// buildRelease runs make dist for one operating system and returns the output directory.
func buildRelease(t *testing.T, goos string) string {
	dir := t.TempDir()
	run(t, repository, "make", "dist", "DIST="+dir, "VERSION=1.2.3", "PLATFORMS="+goos+"/"+runtime.GOARCH)
	run(t, dir, "sha256sum", "--check", "SHA256SUMS")
	return dir
}

// serveOnLoopback starts a broker on an address of its own and waits until it is ready.
func serveOnLoopback(t *testing.T, cmd *exec.Cmd) (addr string, stop func()) {
	ip := loopbackIP()
	cmd.Env = []string{"PAWL_LISTENERS=PLAINTEXT://" + ip + ":9092", "PAWL_HTTP_LISTEN=" + ip + ":9644"}
	stop = startBroker(t, cmd)
	awaitOK(t, ip+":9644/ready")
	return ip + ":9092", stop
}

func testBinary(t *testing.T, pawl string) {
	cmd := exec.Command(pawl, "serve")
	cmd.Dir = t.TempDir()
	addr, _ := serveOnLoopback(t, cmd)
	produce(t, pawl, addr)
	consume(t, pawl, addr)
}

func TestArchive(t *testing.T) {
	dir := buildRelease(t, "linux")
	run(t, dir, "tar", "--strip-components=1", "-xzf", "pawl_1.2.3_linux_"+runtime.GOARCH+".tar.gz")
	testBinary(t, dir+"/pawl")
	run(t, dir, "sh", "-c", "./pawl version | grep -F 'pawl v1.2.3 '")
	run(t, dir, "./pawlsim", "run", "--seed", "1")
	run(t, repository, "go", "-C", "workloads/e2e", "test", "-count=1", "./systemtest/links", "-root", dir)
	run(t, dir, "ls", "LICENSE", "CHANGELOG.md", "docs/monitoring/rules.yml", "docs/monitoring/dashboard.json")
}

func TestWindowsArchive(t *testing.T) {
	dir, name := buildRelease(t, "windows"), "pawl_1.2.3_windows_"+runtime.GOARCH
	run(t, dir, "unzip", "-q", name+".zip")
	for _, program := range []string{"pawl.exe", "pawlsim.exe"} {
		if info := run(t, dir, "go", "version", "-m", name+"/"+program); !strings.Contains(info, "GOOS=windows") {
			t.Errorf("%s is not for Windows:\n%s", program, info)
		}
	}
}

// TestGitURL uses the last commit, not the working tree.
func TestGitURL(t *testing.T) {
	clone, prefix, application := t.TempDir(), t.TempDir(), t.TempDir()
	run(t, clone, "git", "clone", "--depth=1", "file://"+repository, ".")
	run(t, clone, "make", "install", "PREFIX="+prefix)

	// The manual's example must work in another module.
	_, example, _ := strings.Cut(read(t, clone+"/docs/applications/testing.md"), "```go\n")
	example, _, _ = strings.Cut(example, "```")
	check(t, os.WriteFile(application+"/orders_test.go", []byte(example), 0o600))
	run(t, application, "go", "mod", "init", "example.com/orders")
	run(t, application, "go", "mod", "edit", "-require=github.com/pawlbroker/pawl@v0.0.0", "-replace=github.com/pawlbroker/pawl="+clone)
	run(t, application, "go", "test", "-mod=mod")

	check(t, os.RemoveAll(clone))
	testBinary(t, prefix+"/bin/pawl")
}

// TestGoInstall does a dry run of the manual's commands, with this repository's last commit in place of GitHub's.
// A dry run fetches the module and loads every package, and TestGitURL shows that those compile.
func TestGoInstall(t *testing.T) {
	const module = "github.com/pawlbroker/pawl"
	origin, outside := t.TempDir(), t.TempDir()
	run(t, origin, "git", "init", "--bare", "--initial-branch=main")
	run(t, origin, "git", "fetch", "--no-tags", repository, "HEAD:refs/heads/main")

	// A module cache of its own keeps this copy of pawl from other builds. The dependencies come from the usual cache if it has them.
	goEnv := func(name string) string { return strings.TrimSpace(run(t, outside, "go", "env", name)) }
	for name, value := range map[string]string{
		"GOPROXY":    "file://" + goEnv("GOMODCACHE") + "/cache/download," + goEnv("GOPROXY"),
		"GOMODCACHE": t.TempDir(), "GOFLAGS": "-modcacherw", "GOBIN": t.TempDir(), "GONOPROXY": module, "GOSUMDB": "off",
		"GIT_ALLOW_PROTOCOL": "file", "GIT_CONFIG_COUNT": "1",
		"GIT_CONFIG_KEY_0": "url.file://" + origin + ".insteadOf", "GIT_CONFIG_VALUE_0": "https://" + module,
	} {
		t.Setenv(name, value)
	}

	plans := map[string]string{}
	page := read(t, repository+"/docs/start/installation.md")
	for _, match := range regexp.MustCompile(`(?m)^go install (\S+)`).FindAllStringSubmatch(page, -1) {
		plans[match[1]] = run(t, outside, "go", "install", "-n", match[1])
	}
	if !strings.Contains(plans[module+"/cmd/pawl@latest"], "x509negativeserial=1") {
		t.Error("the manual does not install the latest pawl, or that would lack the godebug setting of go.mod")
	}
}
