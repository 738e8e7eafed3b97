package packaging

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestContainers(t *testing.T) {
	img := buildImage(t)
	t.Run("compose", func(t *testing.T) { testCompose(t, img) })
	t.Run("statefulset", func(t *testing.T) { testStatefulSet(t, img) })
}

// image is a stage of the Dockerfile.
type image struct {
	files           map[string]string // path in the image to path on this machine
	entrypoint, cmd []string
	env             []string
	volume          string
}

func (img image) pawl() string { return img.files[img.entrypoint[0]] }

// buildImage runs the Dockerfile's commands in the repository, and returns its last stage.
func buildImage(t *testing.T) image {
	var img image
	dockerfile := strings.ReplaceAll(read(t, repository+"/Dockerfile"), "/out/", t.TempDir()+"/")
	for line := range strings.Lines(dockerfile) {
		switch instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " "); instruction {
		case "FROM":
			img = image{files: map[string]string{}}
		case "RUN":
			run(t, repository, "env", "TARGETARCH="+runtime.GOARCH, "sh", "-c", rest)
		case "COPY":
			paths := slices.DeleteFunc(strings.Fields(rest), func(arg string) bool { return strings.HasPrefix(arg, "--") })
			source := paths[0]
			if !filepath.IsAbs(source) {
				source = filepath.Join(repository, source)
			}
			_, err := os.Stat(source)
			check(t, err)
			img.files[paths[len(paths)-1]] = source
		case "ENTRYPOINT":
			check(t, json.Unmarshal([]byte(rest), &img.entrypoint))
		case "CMD":
			check(t, json.Unmarshal([]byte(rest), &img.cmd))
		case "ENV":
			img.env = append(img.env, rest)
		case "VOLUME":
			img.volume = rest
		case "", "#", "ARG", "WORKDIR", "USER", "EXPOSE":
		default:
			t.Fatalf("this test cannot interpret %s", line)
		}
	}
	return img
}

// container is a process in place of a container. Only its volume outlasts a restart.
type container struct {
	image      image
	ip         string
	env        []string
	mountPath  string
	volume     string
	translator *strings.Replacer // from the container's paths and addresses to this machine's
	stop       func()
}

func newContainer(t *testing.T, img image, mountPath string) *container {
	if mountPath != img.volume {
		t.Fatalf("the volume is mounted at %s, but the image's is %s", mountPath, img.volume)
	}
	return &container{image: img, ip: loopbackIP(), mountPath: mountPath, volume: t.TempDir()}
}

// start runs the image's command. network has pairs of an address and its replacement.
func (c *container) start(t *testing.T, network []string) {
	const configPath = "/etc/pawl/server.properties"
	root := t.TempDir()
	config := filepath.Join(root, "server.properties")
	c.translator = strings.NewReplacer(append([]string{
		"0.0.0.0", c.ip, "localhost", c.ip, c.mountPath, c.volume, configPath, config, c.image.entrypoint[0], c.image.pawl(),
	}, network...)...)
	check(t, os.WriteFile(config, []byte(c.translator.Replace(read(t, c.image.files[configPath]))), 0o600))
	cmd := c.command(slices.Concat(c.image.entrypoint, c.image.cmd))
	cmd.Dir = root
	c.stop = startBroker(t, cmd)
}

func (c *container) command(args []string) *exec.Cmd {
	cmd := exec.Command(c.translator.Replace(args[0]))
	for _, arg := range args[1:] {
		cmd.Args = append(cmd.Args, c.translator.Replace(arg))
	}
	cmd.Env = []string{"HOME=/"}
	for _, variable := range slices.Concat(c.image.env, c.env) {
		cmd.Env = append(cmd.Env, c.translator.Replace(variable))
	}
	return cmd
}

// testRollingRestart checks that a record stays readable while each container is replaced.
func testRollingRestart(t *testing.T, containers []*container, network []string) {
	pawl := containers[0].image.pawl()
	produce(t, pawl, containers[0].ip+":9092")
	for i, c := range containers {
		awaitOK(t, c.ip+":9644/safe-to-restart")
		c.stop()
		consume(t, pawl, containers[(i+1)%len(containers)].ip+":9092")
		c.start(t, network)
		awaitOK(t, c.ip+":9644/ready")
	}
}
