//go:build interop

package interop

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// quickJVM trades peak speed for a cheap start.
var quickJVM = []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}

// java returns the command line of a JVM.
func java(classPath string, args ...string) []string {
	return slices.Concat([]string{"java", "-cp", classPath}, quickJVM, args)
}

func maven(t *testing.T, dir string, args ...string) {
	t.Helper()
	need(t, "javac", "the Java programs need a JDK, version 25 or later")
	need(t, "mvn", "their libraries are fetched with Maven")
	command{
		dir: dir, env: []string{"JDK_JAVA_OPTIONS=" + strings.Join(quickJVM, " ")},
		args: append([]string{"mvn", "--batch-mode", "--quiet"}, args...), most: 15 * time.Minute,
	}.output(t)
}

const copyDependencies = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"

// fetchJars fetches the dependencies of a Maven project and returns their class path.
func fetchJars(t *testing.T, project string) string {
	t.Helper()
	dir := t.TempDir()
	maven(t, project, copyDependencies, "-DoutputDirectory="+dir)
	return filepath.Join(dir, "*")
}

// buildJavaClients compiles testdata/java and returns the class path.
func buildJavaClients(t *testing.T) string {
	t.Helper()
	jars, classes := fetchJars(t, "testdata/java"), t.TempDir()
	sources, err := filepath.Glob("testdata/java/*.java")
	if err != nil {
		t.Fatal(err)
	}
	command{args: append([]string{"javac", "-cp", jars, "-d", classes}, sources...)}.output(t)
	return classes + string(filepath.ListSeparator) + jars
}

// TestJava runs Apache Kafka's own client.
func TestJava(t *testing.T) {
	classPath := buildJavaClients(t)
	t.Run("all", func(t *testing.T) {
		addr := serve(t)
		play(t, addr, command{args: java(classPath, "Basics", addr, "java")})
	})
	for name, settings := range map[string][]string{
		"range":              {"group.protocol=classic", "heartbeat.interval.ms=500"},
		"cooperative-sticky": {"group.protocol=classic", "heartbeat.interval.ms=500", "partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor"},
		"consumer":           {"group.protocol=consumer"},
	} {
		t.Run("group "+name, func(t *testing.T) {
			shareOut(t, func(addr, topic, group string) command {
				return command{args: append(java(classPath, "Member", addr, topic, group), settings...)}
			})
		})
	}
}
