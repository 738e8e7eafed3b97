//go:build image

package packaging

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const mainImage, variantImage = "localhost/pawl", "localhost/pawl-testcontainers"

func TestImages(t *testing.T) {
	useBuildah(t)
	build, source := append([]string{"build"}, makeBases(t)...), checkOutWithCRLF(t)
	buildah(t, append(build, "--tag", mainImage, source)...)
	buildah(t, append(build, "--tag", variantImage, "--target", "testcontainers", source)...)
	pawl := createContainer(t, mainImage).root + "/usr/bin/pawl"

	t.Run("main", func(t *testing.T) { testDefaultCommand(t, pawl, mainImage) })
	t.Run("variant", func(t *testing.T) { testDefaultCommand(t, pawl, variantImage) })
	t.Run("main with Kafka's files", func(t *testing.T) { testKafkaFiles(t, pawl) })
	t.Run("variant with bad input", testVariantWithBadInput)
	for _, module := range moduleStarts() {
		t.Run(module.name, func(t *testing.T) { testModule(t, pawl, module) })
	}
}

// checkOutWithCRLF returns a copy of the working tree, as Git for Windows would check it out.
func checkOutWithCRLF(t *testing.T) string {
	dir := t.TempDir()
	run(t, dir, "git", "init")
	run(t, dir, "git", "--work-tree", repository, "add", "--all")
	run(t, dir, "git", "-c", "core.autocrlf=true", "checkout-index", "--all")
	return dir
}

// testDefaultCommand follows the manual's docker run, and then restarts the container.
func testDefaultCommand(t *testing.T, pawl, image string) {
	addr := publish(t, "9092")
	c := createContainer(t, image, "PAWL_ADVERTISED_LISTENERS=PLAINTEXT://"+addr)
	for _, use := range []func(*testing.T, string, string){produce, consume} {
		c.start(t, slices.Concat(defaultCommand(t, image))...)
		c.awaitLog(t, "ready")
		awaitOK(t, publish(t, "9644")+"/ready")
		use(t, pawl, addr)
		c.stop(t)
	}
}

// testKafkaFiles uses the paths of Kafka's examples.
func testKafkaFiles(t *testing.T, pawl string) {
	c := createContainer(t, mainImage)
	c.copyIn(t, "/mnt/shared/config/server.properties", "log.dirs=/tmp/logs")
	c.start(t, slices.Concat(defaultCommand(t, mainImage))...)
	c.awaitLog(t, "ready")
	produce(t, pawl, "127.0.0.1:9092")
	if owner := run(t, c.root, "stat", "--format=%u:%g", "tmp/logs"); owner != "65532:65532\n" {
		t.Errorf("the data belongs to %s, want the image's user", owner)
	}
}

func testVariantWithBadInput(t *testing.T) {
	c := createContainer(t, variantImage)
	c.start(t, "env", "KAFKA_NUM_PARTITIONS=many", apacheRun)
	c.awaitExit(t, 2)

	c.start(t, apacheRun)
	c.awaitLog(t, "ready")
	wantRejected(t, "supports only", c.exec("kafka-configs", "--alter", "--add-config", "retention.ms=1")...)
	wantRejected(t, "has only", c.exec("kafka-storage", "info")...)
	wantRejected(t, "Permission denied", c.exec("touch", "/usr/bin/pawl")...)
}

func wantRejected(t *testing.T, message string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), message) {
		t.Errorf("%s: %v, want a failure with %q:\n%s", args, err, message, out)
	}
}
