//go:build interop

package interop

import (
	"bytes"
	"compress/gzip"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	encoding "encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// secrets maps descriptions to values.
type secrets map[string][]byte

// in returns the secrets that data contains, raw or in a common encoding.
func (s secrets) in(data []byte) (found []string) {
	for name, value := range s {
		forms := []string{string(value), fmt.Sprintf("%x", value), strings.Trim(fmt.Sprint(value), "[]"), strings.Trim(fmt.Sprintf("%q", value), `"`)}
		for skip := range 3 { // each alignment within a longer text
			forms = append(forms, base64.StdEncoding.EncodeToString(value[skip:skip+(len(value)-skip)/3*3]))
		}
		for _, form := range forms {
			if bytes.Contains(data, []byte(form)) {
				found = append(found, name)
			}
		}
	}
	return found
}

// audit fails if data has a secret, or lacks the text that shows it to be the real output.
func (s secrets) audit(t *testing.T, what string, data []byte, expected string) {
	t.Helper()
	if found := s.in(data); found != nil {
		t.Errorf("%s contains: %q", what, found)
	}
	if len(data) == 0 || !bytes.Contains(data, []byte(expected)) {
		t.Errorf("%s (%d bytes) lacks %q", what, len(data), expected)
	}
}

// TestNoSecretIsExposed gives a cluster secrets in every way, including its command
// line, and searches for them in everything that an operator might share.
func TestNoSecretIsExposed(t *testing.T) {
	auth := newAuthority(t)
	pair := auth.ca.Issue("node")
	store, err := pkcs12.Modern.Encode(pair.Key, pair.Cert, nil, passwordOf("store"))
	check(t, err)
	privateKey, err := pair.Key.Bytes()
	check(t, err)
	tokenHeader, _, _ := strings.Cut(securitytest.NewIssuer("key").Token("", nil), ".")
	all := secrets{"a password": []byte(passwordOf("")), "the private key": privateKey, "a token": []byte(tokenHeader)}

	c := testcluster.New(t, binary, 3, append(auth.serverSettings(),
		"listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL", "sasl.mechanism.controller.protocol=PLAIN",
		fmt.Sprintf(`listener.name.controller.plain.sasl.jaas.config=%s username="node" password=%q;`, plainLogin, passwordOf("node")),
		"ssl.keystore.type=PKCS12", "ssl.keystore.location="+securitytest.File(t, store), "ssl.keystore.password="+passwordOf("store"),
		"pawl.alert.webhook.url="+auth.jwksURL+"/"+passwordOf("webhook"),
		"pawl.http.tls=true", "listener.name.http.ssl.keystore.key="+string(pair.PEM()))...)
	recordings := t.TempDir()
	for _, n := range c.Nodes {
		n.Settings, n.HTTP = append(n.Settings, "pawl.record.dir="+recordings), testcluster.FreeAddress(t)
	}
	c.Credentials = auth.franzOptions(adminLogin)
	c.Start()
	sendSecrets(t, c, auth, all)

	// A restart reads the credentials back from the disk.
	c.Nodes[0].Stop()
	all.audit(t, "the first log", []byte(c.Nodes[0].Log()), "ready")
	c.Nodes[0].Start()
	c.AwaitInSync()
	for _, n := range c.Nodes {
		req := kmsg.DescribeConfigsRequest{IncludeSynonyms: true, IncludeDocumentation: true, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(n.ID)}, {ResourceType: kmsg.ConfigResourceTypeBroker},
		}}
		resp, err := req.RequestWith(t.Context(), c.Client())
		check(t, err)
		all.audit(t, "DescribeConfigs", resp.AppendTo(nil), "User:admin")
	}
	auditHTTP(t, auth, c.Nodes[1].HTTP, all)

	c.StopAndCheck()
	all.audit(t, "the flight recordings", readTree(t, recordings, readRecording), "carol")
	for _, n := range c.Nodes {
		all.audit(t, "the log", []byte(n.Log()), "ready")
		all.audit(t, "pawl dump", readTree(t, n.Dir, func(path string) ([]byte, error) {
			output, _ := c.Run("dump", path) // not every file has a dump format
			return []byte(output), nil
		}), "carol")
		// SCRAM's verifiers must be on the disk, which also shows that the search works.
		found := all.in(readTree(t, n.Dir, os.ReadFile))
		wantMatch(t, "the data directory", strings.Join(found, ","), `^(,?the (stored|server) key){2}$`)
	}
}

// readRecording returns the decompressed blocks of a flight recording, since compression could hide a secret.
func readRecording(path string) (items []byte, err error) {
	rest, err := os.ReadFile(path)
	for len(rest) > 0 && err == nil {
		const headerBytes = 12
		end := headerBytes + encoding.BigEndian.Uint32(rest)
		var block []byte
		block, err = codec.Decompress(codec.Snappy, rest[headerBytes:end], 1<<30)
		items, rest = append(items, block...), rest[end:]
	}
	return items, err
}

// sendSecrets sends each node valid and invalid logins, a SCRAM credential and a password
// as a dynamic setting. It adds the credential's keys to all.
func sendSecrets(t *testing.T, c *testcluster.Cluster, auth *authority, all secrets) {
	salt := []byte("sixteen salt bytes")
	salted, err := pbkdf2.Key(sha256.New, passwordOf("carol"), salt, 4096, sha256.Size)
	check(t, err)
	derive := func(label string) []byte {
		mac := hmac.New(sha256.New, salted)
		mac.Write([]byte(label))
		return mac.Sum(nil)
	}
	storedKey := sha256.Sum256(derive("Client Key"))
	all["the salted password"], all["the stored key"], all["the server key"] = salted, storedKey[:], derive("Server Key")

	c.CreateTopic("orders", 1)
	client := c.Client()
	for i, broker := range client.SeedBrokers() {
		upsert := kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: "carol", Mechanism: int8(kadm.ScramSha256), Iterations: 4096, Salt: salt, SaltedPassword: salted},
		}}
		incremental := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker,
			Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "listener.name.plaintext.ssl.key.password", Value: new(passwordOf("key"))}},
		}}}
		alter := kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker,
			Configs:      []kmsg.AlterConfigsRequestResourceConfig{{Name: "sasl.jaas.config", Value: new(passwordOf("jaas"))}},
		}}}
		for _, req := range []kmsg.Request{&upsert, &incremental, &alter} {
			resp, err := broker.Request(t.Context(), req)
			check(t, err)
			all.audit(t, "the response to "+kmsg.NameForKey(req.Key()), resp.AppendTo(nil), "")
		}
		for _, mechanism := range saslMechanisms {
			for _, invalid := range []bool{false, true} {
				l := login{"SASL_SSL", mechanism, "alice", invalid}
				err := franz(t, c.Nodes[i].Addr, auth.franzOptions(l)...).Ping(t.Context())
				if (err != nil) != invalid || all.in(fmt.Append(nil, err)) != nil {
					t.Errorf("%+v: %v", l, err)
				}
			}
		}
	}
}

func auditHTTP(t *testing.T, auth *authority, addr string, all secrets) {
	roots := x509.NewCertPool()
	roots.AddCert(auth.ca.Cert)
	client := http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer client.CloseIdleConnections()
	get := func(user, path string, status int) []byte {
		resp, err := client.Get(fmt.Sprintf("https://%s:%s@%s%s", user, passwordOf(user), addr, path))
		check(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		check(t, err)
		if resp.StatusCode != status {
			t.Errorf("GET %s as %s: status %d, want %d", path, user, resp.StatusCode, status)
		}
		if profile, err := gzip.NewReader(bytes.NewReader(body)); err == nil {
			body, err = io.ReadAll(profile)
			check(t, err)
		}
		return body
	}
	paths := []string{"/metrics"}
	for name := range strings.FieldsSeq("cmdline heap heap?debug=1 allocs goroutine?debug=1 goroutine?debug=2 block mutex threadcreate profile?seconds=1 trace?seconds=1") {
		paths = append(paths, "/debug/pprof/"+name)
	}
	for _, path := range paths {
		all.audit(t, path, get("admin", path, http.StatusOK), "")
	}
	get("alice", "/metrics", http.StatusForbidden)
	get("unknown", "/metrics", http.StatusUnauthorized)
}

// readTree concatenates what read returns for each file below dir.
func readTree(t *testing.T, dir string, read func(path string) ([]byte, error)) (all []byte) {
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := read(path)
		all = append(all, bytes.TrimRight(data, "\x00")...) // files may be preallocated
		all = append(all, make([]byte, 8)...)               // but a secret may end with zeros
		return err
	}))
	return all
}
