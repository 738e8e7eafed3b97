package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const declareProviders = `config.providers=env,file,dir,vault
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.vault.class=com.example.VaultProvider
`

var providedVariables = []string{"ZONE=a", "EMPTY=", "NESTED=${env:ZONE}", "SECRET=hunter2", "PORT=19092"}

// enterProvidedFiles changes to a directory with files for the providers.
func enterProvidedFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	for path, content := range map[string]string{
		"secrets/node.properties": "zone=old\nzone = b\npassword=hunter2",
		"secrets/zone":            "c\n",
		"secrets/lines":           "first\r\nsecond\r\n",
		"secrets/malformed":       `zone=\uhunter2`,
		"secrets/large":           strings.Repeat("x", maxProvidedBytes+1),
		"secrets-2/zone":          "hunter2",
		"used/meta.properties":    "",
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestProvidersResolveReferences(t *testing.T) {
	enterProvidedFiles(t)
	const limits = "config.providers.env.param.allowlist.pattern=[A-Z]+\nconfig.providers.dir.param.allowed.paths=/other,secrets\n"
	for value, want := range map[string]string{
		"${env:ZONE}":                          "a",
		"${file:secrets/node.properties:zone}": "b",
		"${dir:secrets:zone}":                  "c",
		"eu-${env:ZONE}-${dir:secrets:zone}":   "eu-a-c",
		"${env:EMPTY}":                         "",
		"${env:NESTED}":                        "${env:ZONE}",
		"${ZONE}":                              "${ZONE}",
	} {
		s, err := load(t, "broker.rack="+value+"\n"+declareProviders+limits, providedVariables)
		if err != nil {
			t.Errorf("%s: %v", value, err)
		} else if s.Rack != want {
			t.Errorf("%s is %q, want %q", value, s.Rack, want)
		}
	}
}

func TestProvidedPasswordIsTheFirstLine(t *testing.T) {
	enterProvidedFiles(t)
	p := providers{declared: []string{"dir"}, loader: &loader{values: map[string]setting{"config.providers.dir.class": {value: providerPackage + "DirectoryConfigProvider"}}}}
	for _, c := range []struct{ key, value, want string }{
		{"ssl.keystore.password", "${dir:secrets:lines}", "first"},
		{"broker.rack", "${dir:secrets:zone}-1", "c-1"},
		{"ssl.keystore.key", "${dir:secrets:lines}", "first\nsecond"},
		{"delegation.token.secret.key", "${dir:secrets:lines}", "first\nsecond"}, // openssl rand -base64 wraps its lines
	} {
		if got, err := p.resolve(setting{key: c.key, value: c.value}); err != nil || got.value != c.want {
			t.Errorf("%s=%s is %q, %v; want %q", c.key, c.value, got.value, err, c.want)
		}
	}
}

func TestProvidersSupplyNumbersListenersAndPasswords(t *testing.T) {
	const jaas = `org.apache.kafka.common.security.plain.PlainLoginModule required user_a="${env:KAFKA_MY_JAAS_SECRET}";`
	const jaasKey = "listener.name.sasl_plaintext.plain.sasl.jaas.config"
	s, err := load(t, "broker.id=${env:ID}\nlisteners=SASL_PLAINTEXT://127.0.0.1:${env:PORT}\nsasl.enabled.mechanisms=PLAIN\n"+jaasKey+"="+jaas,
		[]string{"ID=7", "PORT=19092", "KAFKA_MY_JAAS_SECRET=hunter2",
			"KAFKA_CONFIG_PROVIDERS=env", "KAFKA_CONFIG_PROVIDERS_ENV_CLASS=" + providerPackage + "EnvVarConfigProvider"})
	if err != nil {
		t.Fatal(err)
	}
	if s.NodeID != 7 {
		t.Errorf("node id %d, want 7", s.NodeID)
	}
	if s.Listen != "127.0.0.1:19092" {
		t.Errorf("listens at %s, want the provided port", s.Listen)
	}
	if !strings.Contains(s.Security[jaasKey], `"hunter2"`) {
		t.Errorf("the JAAS entry lacks the provided password: %s", s.Security[jaasKey])
	}
	if len(s.Warnings) > 0 {
		t.Errorf("warnings: %q", s.Warnings)
	}
}

func TestUnresolvedReferenceNamesItsSettingAndNoSecret(t *testing.T) {
	enterProvidedFiles(t)
	const onlySecrets = "\nconfig.providers.dir.param.allowed.paths=secrets"
	for _, c := range []struct{ lines, want string }{
		{"ssl.key.password=${env:hunter2}", "is not set"},
		{"ssl.key.password=${env:hunter2", "closing brace"},
		{"broker.rack=${evn:hunter2}", "none of config.providers"},
		{"broker.rack=${vault:hunter2}", "config.providers.vault.class must be"},
		{"broker.rack=${env:a:ZONE}", "has a path"},
		{"broker.rack=${env:SECRET}\nconfig.providers.env.param.allowlist.pattern=SEC|ZONE", "does not match"},
		{"broker.rack=${env:SECRET}\nconfig.providers.env.param.allowlist.pattern=(", "error parsing regexp"},
		{"broker.rack=${file:hunter2:zone}", "cannot read"},
		{"broker.rack=${file:secrets/node.properties:hunter2}", "lacks the key"},
		{"broker.rack=${file:secrets/malformed:zone}", "not a valid properties file"},
		{"broker.rack=${file:secrets:zone}", "regular file"},
		{"broker.rack=${dir:secrets:large}", "at most"},
		{"broker.rack=${dir:secrets:../secrets-2/zone}", "a file in it"},
		{"broker.rack=${dir:secrets-2:zone}" + onlySecrets, "outside allowed.paths"},
		{"broker.rack=${dir:secrets/../secrets-2:zone}" + onlySecrets, "outside allowed.paths"},
		{"num.partitions=${env:SECRET}", "invalid value"},
	} {
		key, _, _ := strings.Cut(c.lines, "=")
		switch _, err := load(t, declareProviders+c.lines, providedVariables); {
		case err == nil:
			t.Errorf("%s: accepted", c.lines)
		case !strings.Contains(err.Error(), c.want):
			t.Errorf("%s: got %v, want %q", c.lines, err, c.want)
		case !strings.Contains(err.Error(), key):
			t.Errorf("%s: the error does not name the setting: %v", c.lines, err)
		case strings.Contains(err.Error(), "hunter2"):
			t.Errorf("%s: the error has the secret: %v", c.lines, err)
		}
	}
}

func TestReleasedConfigurationsKeepTheirValues(t *testing.T) {
	enterProvidedFiles(t)
	for _, c := range []struct{ name, file, want string }{
		{"no providers", "broker.rack=${env:ZONE} ${", "${env:ZONE} ${"},
		{"overridden", declareProviders + "broker.rack=${env:UNSET}\nbroker.rack=b", "b"},
		{"undeclared on a node with data", declareProviders + "log.dirs=used\nbroker.rack=${a:b}", "${a:b}"},
	} {
		if s, err := load(t, c.file, providedVariables); err != nil {
			t.Errorf("%s: %v", c.name, err)
		} else if s.Rack != c.want {
			t.Errorf("%s: the rack is %q, want %q", c.name, s.Rack, c.want)
		}
	}
}

func TestFlagDoesNotReplaceASecureListenerWithAReference(t *testing.T) {
	_, err := load(t, declareProviders+"listeners=SASL_SSL://:${env:PORT}", providedVariables, "--listen=127.0.0.1:9092")
	if !errors.Is(err, ErrUnsupported) {
		t.Errorf("got %v, want %v", err, ErrUnsupported)
	}
}

func FuzzReferences(f *testing.F) {
	for _, seed := range []string{"${env:ZONE}", "a${env:a:b}${", "${env:", "${a:${env:ZONE}}", " ${} "} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		l := &loader{values: map[string]setting{"config.providers.env.class": {value: providerPackage + "EnvVarConfigProvider"}}}
		got, err := providers{loader: l, environ: providedVariables, declared: []string{"env"}}.resolve(setting{value: value})
		switch {
		case err != nil && strings.Contains(err.Error(), "hunter2"):
			t.Errorf("the error has a secret: %v", err)
		case !strings.Contains(value, "${env:") && got.value != value:
			t.Errorf("literal text became %q", got.value)
		}
	})
}
