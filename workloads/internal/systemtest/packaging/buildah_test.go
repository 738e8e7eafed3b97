//go:build image

package packaging

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var debianRoot = flag.String("debian", "", "a tar file of a Debian root file system, made by debootstrap")

// useBuildah gives buildah an empty store, and sets up the network namespace in which the test must have been started.
func useBuildah(t *testing.T) {
	addrs, err := net.InterfaceAddrs()
	check(t, err)
	if len(addrs) > 0 {
		t.Fatal("this test needs a new network namespace; run make test-image")
	}
	run(t, "/", "ip", "link", "set", "lo", "up")
	dir := t.TempDir()
	config := fmt.Appendf(nil, "[storage]\ndriver = 'vfs'\ngraphroot = '%s/graph'\nrunroot = '%[1]s/run'\n", dir)
	check(t, os.WriteFile(dir+"/storage.conf", config, 0o600))
	t.Setenv("CONTAINERS_STORAGE_CONF", dir+"/storage.conf")
	t.Setenv("BUILDAH_ISOLATION", "chroot")
	t.Setenv("TMPDIR", dir) // a killed buildah leaves files there
}

func buildah(t *testing.T, args ...string) string {
	t.Helper()
	return strings.TrimSpace(run(t, "/", append([]string{"buildah"}, args...)...))
}

// makeBases creates local substitutes for the Dockerfile's base images, and returns the flags that build on them. The
// one for Go has this machine's toolchain, caches and GOFLAGS, so the build compiles only what has changed.
func makeBases(t *testing.T) (flags []string) {
	goEnv := func(name string) string { return strings.TrimSpace(run(t, repository, "go", "env", name)) }
	const path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	const certificates = "/etc/ssl/certs/ca-certificates.crt"
	base := buildah(t, "from", "scratch")
	buildah(t, "add", base, *debianRoot, "/")
	buildah(t, "config", "--env=PATH="+path, base)
	buildah(t, "commit", base, "localhost/debian")
	buildah(t, "copy", base, certificates, certificates)
	buildah(t, "config", "--env=PATH=/usr/local/go/bin:"+path, "--env=GOFLAGS="+goEnv("GOFLAGS"),
		"--env=GOPROXY=off", "--env=GOMODCACHE=/modules", "--env=GOCACHE=/cache", base)
	buildah(t, "commit", "--rm", base, "localhost/go")
	return []string{
		"--pull-never", "--build-arg=GO_IMAGE=localhost/go", "--build-arg=DEBIAN_IMAGE=localhost/debian",
		"--volume=" + goEnv("GOROOT") + ":/usr/local/go:ro",
		"--volume=" + goEnv("GOMODCACHE") + ":/modules:ro",
		"--volume=" + goEnv("GOCACHE") + ":/cache",
	}
}

// defaultCommand returns what an engine runs unless it is told otherwise. buildah run ignores both parts.
func defaultCommand(t *testing.T, image string) (entrypoint, cmd []string) {
	var info struct {
		OCIv1 struct {
			Config struct{ Entrypoint, Cmd []string }
		}
	}
	check(t, json.Unmarshal([]byte(buildah(t, "inspect", "--type=image", image)), &info))
	return info.OCIv1.Config.Entrypoint, info.OCIv1.Config.Cmd
}

// imageContainer is a container of a built image. Its commands run as the image's user, in a PID namespace of their
// own and in the test's network namespace.
type imageContainer struct {
	name string
	root string // of its file system

	// These fields describe the latest start.
	cmd    *exec.Cmd
	logs   string // a directory with the files stdout and stderr
	exited chan struct{}
}

func createContainer(t *testing.T, image string, env ...string) *imageContainer {
	name := buildah(t, "from", "--pull-never", image)
	t.Cleanup(func() { buildah(t, "rm", name) })
	args := []string{"config"}
	for _, variable := range env {
		args = append(args, "--env="+variable)
	}
	buildah(t, append(args, name)...)
	return &imageContainer{name: name, root: buildah(t, "mount", name)}
}

// copyIn writes an executable file as root, as docker cp does.
func (c *imageContainer) copyIn(t *testing.T, path, content string) {
	check(t, os.MkdirAll(filepath.Dir(c.root+path), 0o755))
	check(t, os.WriteFile(c.root+path, []byte(content), 0o755))
}

// start runs the container's main command, until the test ends at the latest.
func (c *imageContainer) start(t *testing.T, args ...string) {
	cmd := exec.Command("unshare", append([]string{"--mount-proc", "buildah", "run", c.name, "--"}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	logs, exited := t.TempDir(), make(chan struct{})
	for name, stream := range map[string]*io.Writer{"stdout": &cmd.Stdout, "stderr": &cmd.Stderr} {
		file, err := os.Create(filepath.Join(logs, name))
		check(t, err)
		defer file.Close()
		*stream = file
	}
	check(t, cmd.Start())
	go func() {
		cmd.Wait() // the result is in ProcessState
		close(exited)
	}()
	t.Cleanup(func() {
		cmd.Process.Kill()
		<-exited
		if t.Failed() {
			t.Log(read(t, logs+"/stdout"), read(t, logs+"/stderr"))
		}
	})
	c.cmd, c.logs, c.exited = cmd, logs, exited
}

// exec returns the command line that runs args beside the main command.
func (c *imageContainer) exec(args ...string) []string {
	enter := []string{"nsenter", "--pid", "--mount", "--target", fmt.Sprint(c.cmd.Process.Pid)}
	return slices.Concat(enter, []string{"buildah", "run", c.name, "--"}, args)
}

// stop sends SIGTERM to the main command, which must then exit with 0.
func (c *imageContainer) stop(t *testing.T) {
	pid := c.cmd.Process.Pid
	for strings.HasPrefix(read(t, fmt.Sprintf("/proc/%d/cmdline", pid)), "buildah") { // which would send SIGKILL
		_, err := fmt.Sscan(run(t, "/", "pgrep", "--oldest", "--parent", fmt.Sprint(pid)), &pid)
		check(t, err)
	}
	check(t, syscall.Kill(pid, syscall.SIGTERM))
	c.awaitExit(t, 0)
}

func (c *imageContainer) awaitExit(t *testing.T, code int) {
	defer time.AfterFunc(3*time.Minute, func() { c.cmd.Process.Kill() }).Stop()
	<-c.exited
	if c.cmd.ProcessState.ExitCode() != code {
		t.Fatalf("%v, want exit code %d", c.cmd.ProcessState, code)
	}
}

// awaitLog waits for a pattern on standard output.
func (c *imageContainer) awaitLog(t *testing.T, pattern string) {
	await(t, func() error {
		select {
		case <-c.exited:
			t.Fatalf("the container has ended: %v", c.cmd.ProcessState)
		default:
		}
		if !regexp.MustCompile(pattern).MatchString(read(t, c.logs+"/stdout")) {
			return fmt.Errorf("the log has no %s", pattern)
		}
		return nil
	})
}

// publish forwards a random port to one of the container's, and returns its address.
func publish(t *testing.T, port string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			// Like an engine's proxy, this does not reach a listener on 127.0.0.1.
			server, err := net.Dial("tcp", "127.0.0.2:"+port)
			if err != nil {
				client.Close()
				continue
			}
			go forward(client, server)
			go forward(server, client)
		}
	}()
	return listener.Addr().String()
}

func forward(to, from net.Conn) {
	io.Copy(to, from)
	to.Close()
}
