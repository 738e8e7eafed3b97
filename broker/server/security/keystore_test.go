package security

import (
	"bytes"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// The stores in testdata were written by Java 17's KeyStore class, since keytool cannot give
// a PKCS12 key its own password. They hold a self-signed certificate for CN=localhost.
const storePassword, keyPassword = "store-secret", "key-secret"

// toolProbes succeed if a tool is installed. On macOS, openssl may be LibreSSL, and keytool exists without a JDK.
var toolProbes = map[string]func() error{
	"openssl": sync.OnceValue(exec.Command("sh", "-c", "openssl version | grep ^OpenSSL").Run),
	"keytool": sync.OnceValue(exec.Command("keytool", "-help").Run),
}

// shell runs a command of openssl or keytool in dir, and returns its output.
func shell(t *testing.T, dir, command string) []byte {
	t.Helper()
	if err := toolProbes[strings.Fields(command)[0]](); err != nil {
		t.Skipf("this test needs OpenSSL and a JDK's keytool, which .ci/run installs: %v", err)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s%s", command, err, out, &stderr)
	}
	return out
}

// advisedCommand returns the command that ends an error's message.
func advisedCommand(t *testing.T, err error) string {
	t.Helper()
	if err == nil || strings.Contains(err.Error(), "-secret") {
		t.Fatalf("got %v, want an error without a password", err)
	}
	command := regexp.MustCompile(`(keytool|openssl) .*`).FindString(err.Error())
	if command == "" {
		t.Fatalf("no command in: %v", err)
	}
	return command
}

// pemFiles returns a directory with ca.pem, ca.key and node.pem.
func pemFiles(t *testing.T, ca, node *securitytest.KeyPair) string {
	dir := t.TempDir()
	for name, content := range map[string][]byte{"ca.pem": ca.CertPEM(), "ca.key": ca.PEM(), "node.pem": node.PEM()} {
		must(0, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	return dir
}

func keyStoreProps(path, keyPassword string) Properties {
	return Properties{"ssl.keystore.location": path, "ssl.keystore.password": storePassword, "ssl.key.password": keyPassword}
}

func TestKeyStoresThatJavaLoads(t *testing.T) {
	ca := securitytest.NewCA()
	node := ca.Issue("localhost")
	dir := pemFiles(t, ca, node)
	for name, store := range map[string]func(t *testing.T) (content []byte, keyPassword string){
		"PEM with PBE-SHA1-3DES": func(t *testing.T) ([]byte, string) {
			return slices.Concat(shell(t, dir, "openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in node.pem -passout pass:"+keyPassword), node.CertPEM()), keyPassword
		},
		"PKCS12 without a MAC": func(t *testing.T) ([]byte, string) {
			return shell(t, dir, "openssl pkcs12 -export -nomac -in node.pem -passout pass:"+storePassword), ""
		},
		"PKCS12 with a key password": func(*testing.T) ([]byte, string) { return must(os.ReadFile("testdata/key-password.p12")), keyPassword },
	} {
		t.Run(name, func(t *testing.T) {
			content, password := store(t)
			props := keyStoreProps(securitytest.File(t, content), password)
			if n, err := newNode("SSL", props); err != nil || n.Certificates()[0].Subject != "CN=localhost" {
				t.Fatal(err)
			}
			props["ssl.key.password"] = "wrong"
			if password == "" {
				props["ssl.key.password"], props["ssl.keystore.password"] = "", "wrong"
			}
			if _, err := newNode("SSL", props); err == nil || !strings.Contains(err.Error(), "password") {
				t.Errorf("with a wrong password: got %v", err)
			}
		})
	}
	props := keyStoreProps("testdata/key-password.p12", keyPassword)
	props["ssl.keystore.password"] = "wrong"
	if _, err := newNode("SSL", props); err == nil {
		t.Error("the key's password alone opens the store")
	}
}

func TestTrustStoresThatJavaLoads(t *testing.T) {
	ca := securitytest.NewCA()
	node := ca.Issue("node")
	for name, store := range map[string]func(t *testing.T) []byte{
		"PKCS12 without a MAC": func(*testing.T) []byte {
			return must(pkcs12.Passwordless.EncodeTrustStore([]*x509.Certificate{ca.Cert}, ""))
		},
		"a negative serial number": func(t *testing.T) []byte {
			return slices.Concat(shell(t, pemFiles(t, ca, node), "openssl req -x509 -key ca.key -subj /CN=old -set_serial -5"), ca.CertPEM())
		},
	} {
		t.Run(name, func(t *testing.T) {
			props := Properties{
				"ssl.keystore.key": string(node.PEM()), "ssl.client.auth": "required",
				"ssl.truststore.location": securitytest.File(t, store(t)), "ssl.truststore.password": "changeit",
			}
			n, err := newNode("SSL", props)
			if err != nil {
				t.Fatal(err)
			}
			if _, a, err := connect(t, n, "localhost", props); err != nil || a.Principal != "User:CN=node" {
				t.Errorf("got %q, %v", a.Principal, err)
			}
		})
	}
}

func TestAdvisedCommandConvertsABinaryStore(t *testing.T) {
	ca := securitytest.NewCA()
	dir := pemFiles(t, ca, ca.Issue("localhost"))
	for name, store := range map[string]func(t *testing.T) []byte{
		"JCEKS": func(*testing.T) []byte { return must(os.ReadFile("testdata/node.jceks")) },
		"PKCS12 with a SHA-384 MAC": func(t *testing.T) []byte {
			return shell(t, dir, "openssl pkcs12 -export -macalg sha384 -in node.pem -passout pass:"+storePassword)
		},
		"JKS with two keys": func(*testing.T) []byte {
			jks, file := keystore.New(), new(bytes.Buffer)
			for _, alias := range []string{"localhost", "other"} {
				pair := ca.Issue(alias)
				must(0, jks.SetPrivateKeyEntry(alias, keystore.PrivateKeyEntry{
					PrivateKey: must(x509.MarshalPKCS8PrivateKey(pair.Key)), CertificateChain: []keystore.Certificate{{Type: "X.509", Content: pair.Cert.Raw}},
				}, []byte(storePassword)))
			}
			must(0, jks.Store(file, []byte(storePassword)))
			return file.Bytes()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "node's store")
			must(0, os.WriteFile(path, store(t), 0o600))
			_, err := newNode("SSL", keyStoreProps(path, ""))
			shell(t, dir, strings.Replace(advisedCommand(t, err), "ALIAS", "localhost", 1)+" -srcstorepass "+storePassword+" -deststorepass "+storePassword)
			if n, err := newNode("SSL", keyStoreProps(path+".new", "")); err != nil || n.Certificates()[0].Subject != "CN=localhost" {
				t.Error(err)
			}
		})
	}
}

func TestAdvisedCommandConvertsAPEMKey(t *testing.T) {
	ca := securitytest.NewCA()
	node := ca.Issue("localhost")
	dir := pemFiles(t, ca, node)
	for _, encrypt := range []string{"pkcs8 -topk8 -v1 PBE-MD5-DES -provider default -provider legacy", "pkey -traditional -des3"} {
		key := shell(t, dir, "openssl "+encrypt+" -in node.pem -passout pass:"+keyPassword)
		_, err := newNode("SSL", keyStoreProps(securitytest.File(t, slices.Concat(key, node.CertPEM())), keyPassword))
		key = shell(t, dir, advisedCommand(t, err)+" -passin pass:"+keyPassword+" -passout pass:"+keyPassword)
		if _, err := newNode("SSL", keyStoreProps(securitytest.File(t, slices.Concat(key, node.CertPEM())), keyPassword)); err != nil {
			t.Errorf("%s: %v", encrypt, err)
		}
	}
}

// Resealing keeps what a store holds. The seeds have no encryption, whose cost the input sets.
func FuzzReseal(f *testing.F) {
	ca := securitytest.NewCA()
	f.Add(must(pkcs12.Passwordless.EncodeTrustStore([]*x509.Certificate{ca.Cert}, "")))
	f.Fuzz(func(t *testing.T, data []byte) {
		resealed, err := reencodeWithMAC(data, storePassword, storePassword)
		want, wantErr := pkcs12.DecodeTrustStore(data, "")
		if err != nil || wantErr != nil {
			return
		}
		if got, err := pkcs12.DecodeTrustStore(resealed, storePassword); err != nil || !slices.EqualFunc(got, want, (*x509.Certificate).Equal) {
			t.Errorf("got %d certificates, want %d: %v", len(got), len(want), err)
		}
	})
}
