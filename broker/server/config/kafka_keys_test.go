package config

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestEveryKeyOfKafkaIsKnownAndItsDefaultAccepted(t *testing.T) {
	list, err := os.ReadFile("testdata/kafka_keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		resource, setting, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, value, hasDefault := strings.Cut(setting, "=")
		var known bool
		var err error
		switch resource {
		case "broker":
			// Package security owns whole prefixes, and rejects the keys that it does not list.
			_, known = lookupKey(key)
			if security.Owns(key) {
				known = slices.ContainsFunc(security.Keys(), func(k security.Key) bool { return k.Name == key })
			}
			_, err = load(t, "", nil, "--set", key+"="+value)
		case "topic":
			known = slices.ContainsFunc(metadata.TopicConfigs(), func(d *metadata.ConfigDef) bool { return d.Name == key })
			_, err = metadata.ValidateTopicConfigs([]metadata.Config{{Name: key, Value: value}}, metadata.BrokerConfig{})
		default:
			continue
		}
		if !known || hasDefault && err != nil {
			t.Errorf("%s %s: known: %v, error: %v", resource, setting, known, err)
		}
	}
}

func TestInvalidValuesAndTyposAreExplained(t *testing.T) {
	for fields, want := range map[string]string{
		"replica.lag.time.max.ms=1M":                               `"M" is ambiguous`,
		"group.consumer.assignors=com.example.Assignor":            "want a list of uniform, range",
		"replica.selector.class=com.example.Selector":              "no Java classes",
		"controller.quorum.auto.join.enable=true":                  "pawl cluster voters add",
		"transaction.two.phase.commit.enable=true":                 "no two-phase commit",
		"retention.ms=1":                                           "did you mean log.retention.ms?",
		"ssl.keystore.locaton=x":                                   "did you mean ssl.keystore.location?",
		"KAFKA_SSL_KEY_CREDENTIALS=/missing/hunter2":               "want a readable file",
		"--advertise=0.0.0.0:9092 --controllers=1@a:1,2@b:1,3@c:1": "want a routable host:port",
	} {
		if err := loadFields(t, fields); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error with %q", fields, err, want)
		}
	}
}

func TestTypoUnderAnIgnoredPrefixIsPointedOut(t *testing.T) {
	got, err := load(t, "group.share.record.lock.duration=20000\ngroup.share.enable=true\nshare.coordinator.threads=2", nil)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"ignoring group.share.record.lock.duration: did you mean group.share.record.lock.duration.ms?",
		"ignoring Kafka settings that have no effect in pawl: group.share.enable, share.coordinator.threads",
	}
	if !slices.Equal(got.Warnings, want) {
		t.Errorf("got %q, want %q", got.Warnings, want)
	}
}

func TestValuesHaveKafkasMeaning(t *testing.T) {
	const assignors = "org.apache.kafka.coordinator.group.assignor."
	s, err := load(t, "connections.max.idle.ms=-1\nlog.segment.bytes=1MiB\nlog.retention.hours=7d\nlog.retention.bytes=1G\nreplica.selector.class=\nadvertised.listeners=PLAINTEXT://0.0.0.0:9092\n"+
		"group.consumer.assignors="+assignors+"RangeAssignor, "+assignors+"UniformAssignor", []string{"KAFKA_LOG4J_ROOT_LOGLEVEL=warn"})
	if err != nil {
		t.Fatal(err)
	}
	if s.ConnectionsMaxIdle != math.MaxInt64 || s.LogSegmentBytes != 1<<20 || s.Advertise != "" || s.Broker.Text("replica.selector.class") != "" ||
		s.Broker.Text("pawl.log.level") != "WARN" || fmt.Sprint(s.Broker.ConsumerAssignors()) != "[range uniform]" {
		t.Errorf("%+v", s)
	}
	if s, err = load(t, "", []string{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:29092"}); err != nil || s.Listen != ":29092" {
		t.Errorf("only advertised listeners: listens at %q, %v", s.Listen, err)
	}
}

func TestSeveralDirectories(t *testing.T) {
	for _, c := range []struct {
		file, variable, want string
		metadataOnly         bool
	}{
		{file: "log.dirs=/a, /b,", want: "/a /b"},
		{file: "log.dir=/a,/b", want: "/a /b"},
		{variable: "KAFKA_LOG_DIRS=/a,/b", want: "/a /b"},
		{variable: "KAFKA_CFG_LOG_DIRS=/a,/b", want: "/a /b"},
		{file: "log.dirs=/a,/b,/c\nmetadata.log.dir=/b/", want: "/b /a /c"},
		{file: "log.dirs=/a", variable: "PAWL_METADATA_LOG_DIR=/m", want: "/m /a", metadataOnly: true},
		{file: "metadata.log.dir=/m\nprocess.roles=controller", want: "/m"},
	} {
		s, err := load(t, c.file, strings.Fields(c.variable))
		if got := strings.Join(append([]string{s.DataDir}, s.MoreDirs...), " "); err != nil || got != c.want || s.MetadataOnly != c.metadataOnly {
			t.Errorf("%q %s: directories %s, metadata only %t, %v", c.file, c.variable, got, s.MetadataOnly, err)
		}
	}
}

func TestADirectoryWithDataIsKept(t *testing.T) {
	const id = "MkU3OEVBNTcwNTJENDM2Qg"
	used, empty, other := t.TempDir(), t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(used, "meta.properties"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(used, "quorum"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := storage.ReplaceQuorum(vfs.OS(used), [][]byte{[]byte("entry")}, "backup"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ fields, dir, clusterID string }{
		{"log.dirs=" + empty + "," + used, empty, ""},
		{"log.dir=" + other, other, id},
		{"log.dirs=" + empty + " log.dir=" + other, empty, id},
		{"log.dirs=" + empty + " log.dir=" + used, used, ""},
		{"log.dirs=" + used + " metadata.log.dir=" + other, used, ""},
		{"log.dirs=" + used + " metadata.log.dir=" + other + " process.roles=controller", used, ""},
		{"log.dirs=" + empty + " metadata.log.dir=" + other + " process.roles=controller", other, id},
	} {
		s, err := load(t, strings.ReplaceAll(c.fields, " ", "\n"), []string{"CLUSTER_ID=" + id})
		if err != nil || s.DataDir != c.dir || s.ClusterID != c.clusterID {
			t.Errorf("%s: directory %s, cluster id %q, %v", c.fields, s.DataDir, s.ClusterID, err)
		}
	}
	if _, err := load(t, "", []string{"PAWL_CONFIG_DIR=" + empty}); errors.Is(err, os.ErrNotExist) {
		t.Errorf("a directory without server.properties: %v", err)
	}
}

func TestManualRestoresKafkasDefaults(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/defaults.md")
	if err != nil {
		t.Fatal(err)
	}
	kafka, err := os.ReadFile("testdata/kafka_keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)\\| `([a-z.]+)=(.*)` \\|$").FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 {
		t.Fatal("the page has no setting")
	}
	for _, row := range rows {
		key, value := row[1], row[2]
		if _, err := load(t, "", nil, "--set", key+"="+value); err != nil {
			t.Errorf("%s: %v", key, err)
		}
		if !strings.HasPrefix(key, "pawl.") && !regexp.MustCompile(`(?m)^broker `+key+`=?`+value+`$`).Match(kafka) {
			t.Errorf("%s=%s is not Kafka's default", key, value)
		}
	}
}
