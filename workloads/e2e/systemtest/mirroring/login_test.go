package mirroring

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestReferencedSecretStaysOutOfTheMetadataLog(t *testing.T) {
	t.Parallel()
	source, addr := startSecureSource(t)
	source.run("topic create orders", "acl create --principal link --cluster --topic * --group * --operation All")
	source.produce("orders", 3)
	secrets := t.TempDir()
	create := "link create old --from " + addr + " --from-config " + writeFile(t, t.TempDir(), "link.properties", login("link", "${secret:old}"))
	source.expect(1, create, "needs pawl.link.secrets.dir")
	dest := start(t, 1, "pawl.link.secrets.dir="+secrets)
	dest.expect(1, create, "sasl.password", "no such file")
	writeFile(t, secrets, "old", "s3cr3t\n")
	dest.run(create)
	dest.awaitCopy(source, "orders")

	for range 2 { // the second time, the files are as an earlier release has left them
		dest.Nodes[0].Kill()
		files, _ := filepath.Glob(filepath.Join(dest.Nodes[0].Dir, "quorum", "*"))
		var log []byte
		for _, name := range files {
			content, err := os.ReadFile(name)
			must(t, err)
			log = append(log, content...)
			if info, _ := os.Stat(name); info.Mode().Perm() != 0o600 && runtime.GOOS != "windows" {
				t.Errorf("%s has mode %v", name, info.Mode())
			}
			must(t, os.Chmod(name, 0o644))
		}
		if bytes.Contains(log, []byte("s3cr3t")) || !bytes.Contains(log, []byte("${secret:old}")) {
			t.Error("the metadata log has the password, or lacks the reference")
		}
		dest.Start()
	}
}

// The source is a mock that accepts any login.
func TestLoginWithAWSCredentials(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	dir := t.TempDir()
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "fixed-id", "AWS_SECRET_ACCESS_KEY": "fixed-secret", "AWS_REGION": "eu-west-1", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": writeFile(t, dir, "config", ""), "AWS_SHARED_CREDENTIALS_FILE": writeFile(t, dir, "credentials", ""),
	} {
		t.Setenv(name, value)
	}
	source, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	must(t, err)
	defer source.Close()
	var logins atomic.Int32
	source.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		switch req := req.(type) {
		case *kmsg.SASLHandshakeRequest:
			return req.ResponseKind(), nil, req.Mechanism == "AWS_MSK_IAM"
		case *kmsg.SASLAuthenticateRequest:
			if !matches(string(req.SASLAuthBytes), `"fixed-id/\d+/eu-west-1/kafka-cluster/aws4_request"`, "x-amz-signature", "!fixed-secret") {
				t.Errorf("a login with %s", req.SASLAuthBytes)
			}
			logins.Add(1)
			return &kmsg.SASLAuthenticateResponse{Version: req.Version, SASLAuthBytes: []byte("{}")}, nil, true
		}
		return nil, nil, false
	})
	addr, config := source.ListenAddrs()[0], writeFile(t, dir, "msk.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=AWS_MSK_IAM\n"+
		"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;\nsasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler\n")
	wantLogin := func(want bool) {
		t.Helper()
		if got := logins.Swap(0) > 0; got != want {
			t.Errorf("logged in: %t", got)
		}
	}
	const setting = "pawl.link.aws.credentials.enable=true"
	create := "link create old --dry-run --from " + addr + " --from-config " + config
	start(t, 1).expect(1, create, setting)
	wantLogin(false)
	dest := start(t, 1, setting)
	dest.expect(0, "topic list --brokers "+addr+" --command-config "+config, "orders")
	wantLogin(true)
	dest.expect(0, create, "Mirror 1 topic")
	wantLogin(true)
}
