package security

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func TestPackedClientNeedsNoFiles(t *testing.T) {
	ca := securitytest.NewCA()
	trust, key := securitytest.File(t, ca.CertPEM()), securitytest.File(t, ca.Issue("link").PEM())
	packed, err := PackClient(Properties{"security.protocol": "SASL_SSL", "ssl.truststore.location": trust, "ssl.keystore.location": key,
		"sasl.mechanism": "PLAIN", "sasl.username": "link", "sasl.password": "secret"})
	if err != nil || os.Remove(trust) != nil || os.Remove(key) != nil {
		t.Fatal(err)
	}
	cfg, mechanism, err := (Host{}).PackedClient(packed)
	if err != nil {
		t.Fatal(err)
	}
	if pair, _ := cfg.GetClientCertificate(nil); pair.Leaf == nil || cfg.RootCAs == nil || mechanism.Name() != "PLAIN" {
		t.Error("a store or the mechanism is missing")
	}
}

func TestPackedClientOpensNoFile(t *testing.T) {
	path := securitytest.File(t, securitytest.NewCA().PEM())
	const endpoint = "sasl.oauthbearer.token.endpoint.url"
	for _, props := range []Properties{
		{"ssl.keystore.location": path},
		{"ssl.ca.location": path},
		{endpoint: "file:" + path},
		{endpoint: "https://127.0.0.1", "sasl.jaas.config": moduleClass(oauthMechanism) + ` required ssl.keystore.location="` + path + `";`},
	} {
		props["security.protocol"], props["sasl.mechanism"] = "SASL_SSL", oauthMechanism
		packed, _ := json.Marshal(packedClient{Properties: props})
		if _, _, err := (Host{}).PackedClient(packed); err == nil || !strings.Contains(err.Error(), "not packed") && !strings.Contains(err.Error(), "token file") {
			t.Errorf("%s: got %v", packed, err)
		}
	}
}

// firstMessage returns what a packed client sends to log in.
func firstMessage(t *testing.T, host Host, props Properties) func() (string, error) {
	packed, err := PackClient(props)
	var mechanism sasl.Mechanism
	if err == nil {
		_, mechanism, err = host.PackedClient(packed)
	}
	return func() (string, error) {
		if err != nil {
			return "", err
		}
		_, message, err := mechanism.Authenticate(t.Context(), "127.0.0.1:1")
		return string(message), err
	}
}

func TestReferencesAreReadAtEachLogin(t *testing.T) {
	ca, host := securitytest.NewCA(), Host{SecretsDir: t.TempDir()}
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(host.SecretsDir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("key.pem", ca.Issue("link").PEM())
	write("password", []byte("unused"))
	login := firstMessage(t, host, Properties{
		"security.protocol": "SASL_SSL", "ssl.truststore.location": securitytest.File(t, ca.CertPEM()), "ssl.keystore.location": "${secret:key.pem}",
		"sasl.mechanism": "PLAIN", "sasl.username": "link", "sasl.password": "${secret:password}",
	})
	for _, password := range []string{"first", "second"} {
		write("password", []byte(password+"\n"))
		if got, err := login(); got != "\x00link\x00"+password {
			t.Errorf("sent %q, want the password %s: %v", got, password, err)
		}
	}
}

func TestReferencesStayInTheirDirectory(t *testing.T) {
	parent := t.TempDir()
	outside, host := filepath.Join(parent, "outside"), Host{SecretsDir: filepath.Join(parent, "secrets")}
	if err := errors.Join(os.WriteFile(outside, []byte("private"), 0o600), os.MkdirAll(filepath.Join(host.SecretsDir, "dir"), 0o700),
		os.Symlink("../outside", filepath.Join(host.SecretsDir, "link"))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"../outside", outside, "link", "dir", "missing", ".."} {
		props := Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "link", "sasl.password": "${secret:" + name + "}"}
		if got, err := firstMessage(t, host, props)(); err == nil {
			t.Errorf("%s: sent %q", name, got)
		}
		unchecked, _ := json.Marshal(packedClient{Properties: props})
		if _, mechanism, err := host.PackedClient(unchecked); err == nil {
			if _, message, _ := mechanism.Authenticate(t.Context(), ""); strings.Contains(string(message), "private") {
				t.Errorf("%s: sent %q", name, message)
			}
		}
	}
}

func TestHostedLogins(t *testing.T) {
	const oauthModule, awsModule = kafkaPackage + "oauthbearer.OAuthBearerLoginModule required ", "software.amazon.msk.auth.iam.IAMLoginModule required "
	for _, c := range []struct{ mechanism, key, value, want string }{
		{oauthMechanism, "sasl.jaas.config", oauthModule + `extension_logicalCluster="lkc-1" extension_identityPoolId="pool-1";`,
			"auth=Bearer t\x01identityPoolId=pool-1\x01logicalCluster=lkc-1\x01\x01"},
		{oauthMechanism, "sasl.oauthbearer.extensions", "a=1, b=x=y", "\x01a=1\x01b=x=y\x01"},
		{oauthMechanism, "sasl.oauthbearer.extensions", "auth=1", "a SASL extension needs"},
		{oauthMechanism, "sasl.oauthbearer.extensions", "a=\x01", "a SASL extension needs"},
		{oauthMechanism, "sasl.jaas.config", oauthModule + `clientSecret="${secret:a}";`, "the whole value"},
		{AWSMechanism, "sasl.jaas.config", awsModule + `awsRoleArn="role";`, "awsRoleArn is not supported"},
		{AWSMechanism, "sasl.jaas.config", awsModule + ";", LinkAWSKey},
	} {
		props := Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": c.mechanism, "sasl.oauthbearer.token": "t", c.key: c.value}
		if got, err := firstMessage(t, Host{}, props)(); !strings.Contains(fmt.Sprint(got, err), c.want) {
			t.Errorf("%s: got %q and %v, want %q", c.value, got, err, c.want)
		}
	}
}

func TestLoginErrorsNameTheirCause(t *testing.T) {
	host := Host{SecretsDir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(host.SecretsDir, "blank"), []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, props := range map[string]Properties{
		"sasl.password: the file of ${secret:blank} is empty": {
			"sasl.mechanism": "PLAIN", "sasl.username": "link", "sasl.password": "${secret:blank}",
		},
		"sasl.mechanism=AWS_MSK_IAM": {
			"sasl.mechanism":                    oauthMechanism,
			"sasl.login.callback.handler.class": "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
		},
	} {
		props["security.protocol"] = "SASL_PLAINTEXT"
		if _, err := firstMessage(t, host, props)(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestMSKPropertiesNeedOnlyAnotherMechanism(t *testing.T) {
	_, err := PackClient(Properties{
		"security.protocol": "SASL_SSL", "sasl.mechanism": AWSMechanism,
		"sasl.login.callback.handler.class": "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
	})
	if err != nil {
		t.Error(err)
	}
}
