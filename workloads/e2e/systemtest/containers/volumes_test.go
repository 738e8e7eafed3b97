//go:build containers && linux

package containers

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const noVolume = "is on no named volume"

// kafkaEnv returns the variables of a single node. Their prefix is KAFKA_ in Apache's and Confluent's images.
func (c *container) kafkaEnv(prefix string) []string {
	return env(prefix+"NODE_ID=1", prefix+"PROCESS_ROLES=broker,controller", prefix+"CONTROLLER_LISTENER_NAMES=CONTROLLER",
		prefix+"LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093", prefix+"ADVERTISED_LISTENERS=PLAINTEXT://"+c.addr(),
		prefix+"CONTROLLER_QUORUM_VOTERS=1@"+c.name+":9093")
}

// once runs a new container for one use, removes it and returns its log.
func (c *container) once(use func(*testing.T, string), args ...string) (log string) {
	c.t.Helper()
	c.start(args...)
	use(c.t, c.addr())
	defer c.remove()
	return c.log()
}

func (c *container) wantRecordsSurvive(args ...string) {
	c.t.Helper()
	if log := c.once(produce, args...); strings.Contains(log, noVolume) {
		c.t.Errorf("a needless warning:\n%s", log)
	}
	c.once(consume, args...)
}

// rejection returns the log of a container that must not start.
func (c *container) rejection(args ...string) string {
	c.t.Helper()
	c.launch(args...)
	defer c.remove()
	awaitSuccess(c.t, "sh", "-c", `podman logs "$0" 2>&1 | grep -E '^(ready|pawl)'`, c.name)
	log := c.log()
	if regexp.MustCompile(readyLine).MatchString(log) {
		c.t.Fatalf("the node has started:\n%s", log)
	}
	return log
}

func TestVolumesOfKafkasImages(t *testing.T) {
	for _, row := range []struct {
		name, prefix, mountPoint string
		variables                []string
		short                    bool
	}{
		{name: "confluent", prefix: "KAFKA_", mountPoint: "/var/lib/kafka/data", short: true},
		{name: "confluent parent", prefix: "KAFKA_", mountPoint: "/var/lib/kafka"},
		{name: "confluent explicit", prefix: "KAFKA_", mountPoint: "/var/lib/kafka/data", variables: []string{"KAFKA_LOG_DIRS=/var/lib/kafka/data"}},
		{name: "apache", prefix: "KAFKA_", mountPoint: "/tmp/kraft-combined-logs"},
		{name: "apache explicit", prefix: "KAFKA_", mountPoint: "/tmp/kraft-combined-logs", variables: []string{"KAFKA_LOG_DIRS=/tmp/kraft-combined-logs"}},
		{name: "apache default", prefix: "KAFKA_", mountPoint: "/tmp/kafka-logs"},
		{name: "apache log.dir", prefix: "KAFKA_", mountPoint: "/pawl-dev", variables: []string{"KAFKA_LOG_DIR=/pawl-dev"}},
		{name: "bitnami single", prefix: "KAFKA_CFG_", mountPoint: "/bitnami", short: true},
		{name: "bitnami cluster", prefix: "KAFKA_CFG_", mountPoint: "/bitnami/kafka"},
		{name: "bitnami data", prefix: "KAFKA_CFG_", mountPoint: "/bitnami/kafka/data"},
		{name: "bitnami with pawl's volume", prefix: "KAFKA_CFG_", mountPoint: "/var/lib/pawl", short: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			if !row.short {
				long(t)
			}
			c := newContainer(t)
			volume, dir := c.newVolume(row.mountPoint)
			must(t, os.Mkdir(dir+"/lost+found", 0o700))
			c.wantRecordsSurvive(slices.Concat(c.kafkaEnv(row.prefix), env(row.variables...), []string{volume, mainImage})...)
		})
	}
	t.Run("variant", func(t *testing.T) {
		long(t)
		newContainer(t).wantRecordsSurvive("--volume=variant:/var/lib/kafka/data", variantImage)
	})
}

func TestVolumeWithKafkasFilesIsNotChanged(t *testing.T) {
	c := newContainer(t)
	kafka, dir := c.newVolume("/var/lib/kafka/data")
	write(t, dir+"/meta.properties", "version=1\nnode.id=1\ncluster.id=cGF3bC10ZXN0LWNsdXN0ZQ\n")
	write(t, dir+"/orders-0/00000000000000000000.log", "records")
	list := func() string { return run(t, "find", dir, "-printf", `%p %s %C@\n`) }
	before := list()
	wantContains(t, c.rejection(kafka, mainImage), "mount a new volume")
	c.wantRecordsSurvive(kafka, "--volume=beside-kafka:/var/lib/pawl", mainImage)
	if after := list(); after != before {
		t.Errorf("Kafka's files were\n%s\nand are\n%s", before, after)
	}
}

func TestVolumeOfAnotherUser(t *testing.T) {
	long(t)
	c := newContainer(t)
	volume, dir := c.newVolume("/var/lib/kafka/data")
	must(t, os.Chown(dir, 1000, 1000))
	wantContains(t, c.rejection(volume, mainImage), "user 65532 has no write permission: change its owner")
	must(t, os.Chown(dir, 65532, -1))
	c.wantRecordsSurvive(volume, mainImage)
}

// Apache's examples name a directory in /tmp, by a variable or in a mounted file, and have no volume.
func TestVolumeThatLogDirsMisses(t *testing.T) {
	c := newContainer(t)
	file := "--volume=" + write(t, t.TempDir()+"/file", "log.dirs=/tmp/logs") + ":/mnt/shared/config/server.properties"
	wantContains(t, c.once(produce, file, mainImage), "/tmp/logs "+noVolume)

	const variable, volume = "--env=KAFKA_LOG_DIRS=/tmp/kraft-combined-logs", "--volume=missed:/var/lib/kafka/data"
	wantContains(t, c.rejection("--env=KAFKA_LOG_DIRS=/var/lib/pawl/data", volume, mainImage), "PAWL_LOG_DIRS=/var/lib/kafka/data")
	remedy := regexp.MustCompile(`PAWL_LOG_DIRS=[\w/]+`).FindString(c.rejection(variable, volume, mainImage))
	c.wantRecordsSurvive(variable, volume, "--env="+remedy, mainImage)
}

func TestVolumeWithDataKeepsItsPlace(t *testing.T) {
	// Compose gives a new container the anonymous volumes of the old one.
	anonymous := strings.Repeat("a", 64) + ":/var/lib/pawl"
	for _, row := range []struct{ name, prefix, used, added string }{
		{"anonymous", "KAFKA_", anonymous, "added-1:/var/lib/kafka/data"},
		{"confluent", "KAFKA_", "used-2:/var/lib/kafka/data", "added-2:/var/lib/pawl"},
		{"bitnami", "KAFKA_CFG_", "used-3:/bitnami/kafka", "added-3:/var/lib/pawl"},
		{"pawl", "KAFKA_CFG_", "used-4:/var/lib/pawl", "added-4:/bitnami"},
	} {
		t.Run(row.name, func(t *testing.T) {
			if row.used != anonymous {
				long(t)
			}
			c := newContainer(t)
			flags := append(c.kafkaEnv(row.prefix), "--volume="+row.used)
			c.once(produce, append(flags, mainImage)...)
			log := c.once(consume, append(flags, "--volume="+row.added, mainImage)...)
			if row.used == anonymous {
				wantContains(t, log, noVolume)
			}
		})
	}
}
