package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

const bitnamiSASL = "KAFKA_CFG_LISTENERS=CLIENT://:9092 KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT "

func writeFile(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// usedDataDir returns a directory that counts as having data.
func usedDataDir(t *testing.T) string {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "meta.properties"), nil)
	return dir
}

func TestVariablesThatAskForSecurityAreNeverIgnored(t *testing.T) {
	for _, c := range []struct{ environ, want string }{
		{"KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=hunter2", "KAFKA_CLIENT_USERS has no effect"},
		{"KAFKA_INTER_BROKER_PASSWORD=hunter2", "KAFKA_INTER_BROKER_PASSWORD has no effect"},
		{"KAFKA_CERTIFICATE_PASSWORD=hunter2", "KAFKA_CERTIFICATE_PASSWORD: invalid configuration: ssl.key.password: no listener uses TLS"},
		{"KAFKA_TLS_CLIENT_AUTH=required", "no listener uses TLS"},
		{"KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN", "no listener uses SASL"},
		{"KAFKA_CLIENT_PASSWORDS_FILE=hunter2", "want a readable file"},
		{"KAFKA_TLS_ENABLED=true", "TLS or SASL is requested"},
		{"KAFKA_SECURITY_PROTOCOL=SASL_SSL", "TLS or SASL is requested"},
		{"KAFKA_BROKER_PASSWORD=hunter2", "TLS or SASL is requested"},
		{"KAFKA_LISTNERS=SSL://:9092", "did you mean KAFKA_LISTENERS?"},
		{"KAFKA_CFG_LISTENER_PROTOCOLS=PLAINTEXT:SASL_SSL", "TLS or SASL is requested"},
		{"KAFKA_AUTHORISER_CLASS_NAME=X", "did you mean KAFKA_AUTHORIZER_CLASS_NAME?"},
		{"ALLOW_PLAINTEXT_LISTENER=no", "forbids"},
		{bitnamiSASL + "KAFKA_CLIENT_PASSWORDS=hunter2 KAFKA_CFG_SLL_CLIENT_AUTH=required", "did you mean KAFKA_CFG_SSL_CLIENT_AUTH?"},
		{bitnamiSASL, "KAFKA_CLIENT_PASSWORDS"},
		{bitnamiSASL + "KAFKA_CLIENT_USERS=a", "no default password"},
		{bitnamiSASL + `KAFKA_CLIENT_PASSWORDS=hunter2"`, "quotation mark"},
		{bitnamiSASL + "KAFKA_CLIENT_USERS=a,a KAFKA_CLIENT_PASSWORDS=hunter2,b", "two passwords"},
		{"KAFKA_CFG_LISTENERS=SSL://:9092 KAFKA_CERTS_DIR=" + t.TempDir(), "mount kafka.keystore.jks"},
	} {
		_, err := load(t, "", strings.Fields(c.environ), "--data-dir", usedDataDir(t))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error with %q and no password", c.environ, err, c.want)
		}
	}
}

func TestVariablesThatAskForNoSecurityAreAccepted(t *testing.T) {
	for _, environ := range []string{
		"KAFKA_SECURITY_PROTOCOL=PLAINTEXT KAFKA_TLS_ENABLED=false KAFKA_TLS_TYPE=JKS KAFKA_TLS_CLIENT_AUTH=none KAFKA_CLIENT_USERS=",
		"KAFKA_ZOOKEEPER_TLS_TYPE=PEM KAFKA_JMX_OPTS=-Dcom.sun.management.jmxremote.ssl=true KAFKA_ENABLE_KRAFT=yes ALLOW_PLAINTEXT_LISTENER=yes",
		bitnamiSASL + "KAFKA_CLIENT_PASSWORDS=a KAFKA_SECURITY_PROTOCOL=SASL_PLAINTEXT KAFKA_CLIENT_SASL_MECHANISM=PLAIN KAFKA_CONTROLLER_PASSWORD=b",
	} {
		if _, err := load(t, "", strings.Fields(environ)); err != nil {
			t.Errorf("%s: %v", environ, err)
		}
	}
}

func TestBitnamiKeysAndDirectories(t *testing.T) {
	volume := t.TempDir()
	writeFile(t, filepath.Join(volume, "config/server.properties"), []byte("broker.rack=mounted"))
	environ := strings.Fields(`KAFKA_CFG_NODE_ID=0 KAFKA_CFG_NUM_PARTITIONS=2 KAFKA_NUM_PARTITIONS=3 KAFKA_CFG_DEFAULT_REPLICATION_FACTOR=2
		KAFKA_DEFAULT_REPLICATION_FACTOR=3 KAFKA_KRAFT_CLUSTER_ID=abcdefghijklmnopqrstuv KAFKA_VOLUME_DIR=` + volume + `
		KAFKA_INITIAL_CONTROLLERS=0@a:9093:bPeXFtPhSNyG8yKR0kRd5Q,1@b:9093:Wx0rTqn1Q_2pBnzq-0M2Zw,2@c:9093:oKm3c1V5RrmTZ7yVb1kM3g`)
	got, err := load(t, "log.dirs="+imageDataDir, environ)
	if err != nil || got.NodeID != 0 || got.NumPartitions != 3 || got.Broker.DefaultReplicationFactor() != 3 || got.Rack != "mounted" || len(got.Warnings) > 0 ||
		got.ClusterID != "abcdefghijklmnopqrstuv" || got.DataDir != filepath.Join(volume, "data") || len(got.Controllers) != 3 || got.Controllers[1] != (Controller{1, "b", 9093}) {
		t.Errorf("got %+v, %v", got, err)
	}
	used := usedDataDir(t)
	if got, err := load(t, "log.dirs="+used, []string{"KAFKA_CFG_LOG_DIRS=" + t.TempDir()}); err != nil || got.DataDir != used || len(got.Warnings) != 1 {
		t.Errorf("a directory with data is abandoned for %s: %q, %v", got.DataDir, got.Warnings, err)
	}
}

func TestBitnamiPEMFilesRequireClientCertificates(t *testing.T) {
	dir, ca := t.TempDir(), securitytest.NewCA()
	node := ca.Issue("node")
	for name, content := range map[string][]byte{"kafka.keystore.key": node.PEM(), "kafka.keystore.pem": node.CertPEM(), "kafka.truststore.pem": ca.CertPEM()} {
		writeFile(t, filepath.Join(dir, "certs", name), content)
	}
	got, err := load(t, "", strings.Fields("KAFKA_CFG_LISTENERS=SSL://:1,SASL_SSL://:2 KAFKA_TLS_TYPE=PEM KAFKA_TLS_SASL_SSL_CLIENT_AUTH=requested "+
		"KAFKA_CFG_LISTENER_NAME_SASL_SSL_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512 KAFKA_MOUNTED_CONF_DIR="+dir))
	if err != nil || got.Security["ssl.client.auth"] != "required" || got.Security["listener.name.sasl_ssl.ssl.client.auth"] != "requested" {
		t.Errorf("got %v, %v", security.Properties(got.Security), err)
	}
}

// Any password reaches the PLAIN users unchanged, and defines no other user.
func FuzzBitnamiPassword(f *testing.F) {
	f.Add(`a\"user_b="c${d}\n`)
	f.Fuzz(func(t *testing.T, password string) {
		got, err := load(t, "", append(strings.Fields(bitnamiSASL+"KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN KAFKA_CFG_INTER_BROKER_LISTENER_NAME=CLIENT"),
			"KAFKA_CLIENT_PASSWORDS=client", "KAFKA_INTER_BROKER_USER=a", "KAFKA_INTER_BROKER_PASSWORD="+password))
		if err != nil {
			t.Fatal(err)
		}
		node, err := security.New(security.Options{Properties: got.Security, Listeners: []string{"CLIENT"}})
		if err != nil {
			t.Fatal(err)
		}
		_, own := node.CheckPassword("a", password)
		if _, other := node.CheckPassword("b", "c"); (own == nil) != (password != "") || other == nil {
			t.Errorf("got %v for the user, and %v for another", own, other)
		}
	})
}

func TestJAASFileOverridesAnUnprefixedEntry(t *testing.T) {
	const module = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	for _, c := range []struct {
		key, section, user string
		warned             bool
	}{
		{"sasl.jaas.config", "KafkaServer", "file", true},
		{"listener.name.sasl_plaintext.sasl.jaas.config", "sasl_plaintext.KafkaServer", "file", true},
		{"sasl.jaas.config", "Client", "entry", true},
		{"listener.name.sasl_plaintext.plain.sasl.jaas.config", "KafkaServer", "entry", false},
	} {
		file := securitytest.File(t, []byte(c.section+" {"+module+"user_file=p;};"))
		got, err := load(t, "listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=PLAIN\n"+c.key+"="+module+"user_entry=p;\n"+security.JAASFileKey+"="+file, nil)
		if err != nil {
			t.Fatal(err)
		}
		node, err := security.New(security.Options{Properties: got.Security, Listeners: []string{"SASL_PLAINTEXT"}})
		if err != nil {
			t.Fatal(err)
		}
		valid := slices.DeleteFunc([]string{"file", "entry"}, func(user string) bool { _, err := node.CheckPassword(user, "p"); return err != nil })
		if !slices.Equal(valid, []string{c.user}) || (len(got.Warnings) > 0) != c.warned {
			t.Errorf("%+v: users %q, warnings %q", c, valid, got.Warnings)
		}
	}
}

func TestSecretFilesAreReadAsEditorsSaveThem(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for _, saved := range []string{"\ufeffpw\r\n", "\xff\xfep\x00w\x00\r\x00\n\x00"} {
		writeFile(t, path, []byte(saved))
		variables := map[string]string{"KAFKA_CLIENT_PASSWORDS_FILE": path}
		if err := readVariableFiles(variables); err != nil || variables["KAFKA_CLIENT_PASSWORDS"] != "pw" {
			t.Errorf("%q: got %q, %v", saved, variables, err)
		}
	}
}
