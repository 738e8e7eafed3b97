//go:build containers && linux

package containers

import (
	"archive/zip"
	"io/fs"
	"os"
	"strings"
	"testing"
)

func TestImageAsInTheManual(t *testing.T) {
	const broker = "127.0.0.1:9092"
	c := &container{t: t, name: "pawl"}
	t.Cleanup(c.remove)
	for _, use := range []func(*testing.T, string){produce, consume} {
		c.remove()
		run(t, "sh", "-ec", example(t, "docker run -d"))
		c.awaitLog(readyLine)
		use(t, broker)
	}

	t.Run("debug bundle", func(t *testing.T) {
		t.Chdir(t.TempDir())
		wantContains(t, run(t, "sh", "-ec", example(t, "debug bundle")), "wrote standard output")
		bundle, err := zip.OpenReader("pawl-debug.zip")
		must(t, err)
		defer bundle.Close()
		manifest, err := fs.ReadFile(bundle, "manifest.json")
		must(t, err)
		wantContains(t, string(manifest), "greetings")
		wantFailure(t, "is a terminal", "podman", "exec", "-t", c.name, "pawl", "debug", "bundle", "--out", "-")
	})
	podman(t, "kill", "--signal=HUP", c.name)
	c.awaitLog("ignoring SIGHUP")
	consume(t, broker)
	c.stop()
}

func TestImageStopsCleanlyWhenItsTerminalHangsUp(t *testing.T) {
	c := newContainer(t)
	c.launch("--tty", mainImage)
	c.awaitLog("msg=ready")
	podman(t, "kill", "--signal=HUP", c.name)
	c.awaitExit(0)
}

// newVolume returns the flag for a new volume. As with Docker, it has the owner and mode of the image's directory, or else
// belongs to root. Podman would give a volume of its own to the container's user.
func (c *container) newVolume(mountPoint string) (flag, dir string) {
	t := c.t
	dir, err := os.MkdirTemp(c.dir, "volume")
	must(t, err)
	const script = `chmod 755 "$1"; if [ -d "$0" ]; then cp -a "$0/." "$1"; fi`
	run(t, "sh", "-ec", script, podman(t, "image", "mount", mainImage)+mountPoint, dir)
	return "--volume=" + dir + ":" + mountPoint, dir
}

func TestImageUnderArbitraryUser(t *testing.T) {
	const user = "--user=1000680000:0"
	c := newContainer(t)
	volume, _ := c.newVolume("/var/lib/pawl")
	c.start(user, volume, "--read-only", "--read-only-tmpfs=false", "--cap-drop=all", mainImage)
	produce(t, c.addr())

	t.Run("variant", func(t *testing.T) {
		long(t)
		c := newContainer(t)
		c.start(user, variantImage)
		produce(t, c.addr())
		run(t, c.exec("touch", confluentDir+"configure", "/opt/kafka/start.sh")...)
		wantFailure(t, "Permission denied", c.exec("touch", "/var/lib/file")...)
		c.stop()
	})
}

func TestImageAdmitsEachAdvertisedHost(t *testing.T) {
	c := newContainer(t)
	c.start(append(env("KAFKA_LISTENERS=HOST://:9092,DOCKER://:29092", "PAWL_REGISTRY_LISTEN=0.0.0.0:8081",
		"KAFKA_ADVERTISED_LISTENERS=HOST://localhost:9092,DOCKER://kafka:29092",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=HOST:PLAINTEXT,DOCKER:PLAINTEXT"), mainImage)...)
	get := func(host string) []string {
		return []string{"curl", "-sS", "--fail-with-body", "--header", "Host: " + host, c.ip + ":8081/subjects"}
	}
	run(t, get("kafka:8081")...)
	wantFailure(t, "pawl.http.allowed.hosts", get("other:8081")...)
}

func TestImageRunsDev(t *testing.T) {
	long(t)
	c := &container{t: t, name: "pawl-dev"}
	t.Cleanup(c.remove)
	run(t, "sh", "-ec", example(t, "pawl:local dev"))
	c.awaitLog(`127\.0\.0\.1:9092,`)
	produce(t, "127.0.0.1:9092")
	c.stop()
}

// The other tests' images have a given binary. This one compiles it, with this machine's toolchain and caches, from a copy
// of the working tree as Git for Windows would check it out.
func TestImageBuildsFromSource(t *testing.T) {
	long(t)
	dir := t.TempDir()
	run(t, "sh", "-ec", `cd "$0"; git init; git --work-tree "$1" add --all; git -c core.autocrlf=true checkout-index --all`, dir, source)
	goEnv := func(name string) string { return run(t, "go", "env", name) }
	base := strings.Join([]string{"FROM localhost/go", `ENV GOPROXY=off GOMODCACHE=/modules GOCACHE=/cache`, `ENV GOFLAGS="` + goEnv("GOFLAGS") + `"`}, "\n")
	podman(t, "build", "--pull-never", "--tag=localhost/toolchain", "--file", write(t, t.TempDir()+"/Dockerfile", base))
	for _, target := range []string{"", "testcontainers"} {
		podman(t, "build", "--pull-never", "--isolation=chroot", "--tag=localhost/built", "--target="+target,
			"--build-arg=GO_IMAGE=localhost/toolchain", "--build-arg=DEBIAN_IMAGE=localhost/debian", "--volume=/usr:/usr:ro",
			"--volume="+goEnv("GOROOT")+":/go:ro", "--volume="+goEnv("GOMODCACHE")+":/modules:ro", "--volume="+goEnv("GOCACHE")+":/cache", dir)
		c := newContainer(t)
		c.start("localhost/built")
		produce(t, c.addr())
		c.stop()
	}
}
