//go:build kerberos

package kerberos

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/process"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const (
	root     = "../../../.."
	patience = 10 * time.Minute
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func write(t *testing.T, lines ...string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(0, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

// run returns the standard output of a command that must succeed.
func run(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", args, err, out, &stderr)
	}
	return string(out)
}

// serve runs a server until the test ends, and waits until it listens on addr.
func serve(t *testing.T, addr string, args ...string) *process.Process {
	t.Helper()
	p := must(process.Start(exec.Command(args[0], args[1:]...), filepath.Join(t.TempDir(), "log")))
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", addr, p.Tail(3000))
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	err := p.Await(ctx, 100*time.Millisecond, func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func freeAddress(t *testing.T) string {
	return strings.Replace(testcluster.FreeAddress(t), "127.0.0.1", "localhost", 1)
}

// The code blocks of the manual's page.
const (
	kadminBlock = iota
	krb5ConfBlock
	nodeBlock
	clientBlock
	linkBlock
)

// realm is a running KDC with the manual's principals.
type realm struct{ dir, kdc string }

// block returns a code block of the manual for the node at addr.
func (r realm) block(index int, addr string) string {
	page := string(must(os.ReadFile(root + "/docs/operations/kerberos.md")))
	text := regexp.MustCompile("(?s)```\\w+\n(.*?) *```").FindAllStringSubmatch(page, -1)[index][1]
	return strings.NewReplacer("   ", "", "node1.example.com:9094", addr, "node1.example.com", "localhost",
		"kdc.example.com", r.kdc, "/etc/pawl", r.dir).Replace(text)
}

const noDNS = `[libdefaults]
dns_lookup_kdc = false
dns_lookup_realm = false
dns_uri_lookup = false
dns_canonicalize_hostname = false
rdns = false
qualify_shortname = ""
udp_preference_limit = 1`

func newRealm(t *testing.T) realm { return realm{t.TempDir(), testcluster.FreeAddress(t)} }

// startRealm also points the environment at the realm and at the unpacked packages, with every use of DNS off.
func startRealm(t *testing.T) realm {
	r := newRealm(t)
	usr := must(filepath.Abs(root + "/bin/kerberos/usr"))
	libs := must(filepath.Glob(usr + "/lib/*-linux-*"))
	if len(libs) != 1 {
		t.Fatal("run make bin/kerberos first")
	}
	t.Setenv("PATH", usr+"/sbin:"+usr+"/bin:"+os.Getenv("PATH"))
	t.Setenv("LD_LIBRARY_PATH", libs[0]+":"+usr+"/../lib/"+filepath.Base(libs[0]))
	t.Setenv("SASL_PATH", libs[0]+"/sasl2")
	t.Setenv("KRB5CCNAME", "FILE:"+r.dir+"/tickets")
	t.Setenv("KRB5_CONFIG", write(t, noDNS, strings.TrimPrefix(r.block(krb5ConfBlock, ""), "[libdefaults]")))
	r.startKDC(t, "EXAMPLE.COM", r.block(kadminBlock, ""))
	return r
}

// startKDC creates a realm's database with the commands of kadmin, and serves it.
func (r realm) startKDC(t *testing.T, name, commands string) {
	libs := filepath.SplitList(os.Getenv("LD_LIBRARY_PATH"))
	t.Setenv("KRB5_KDC_PROFILE", write(t, "[kdcdefaults]", "kdc_listen = 127.0.0.1:0", "kdc_tcp_listen = "+r.kdc,
		"[dbmodules]", "db_module_dir = "+libs[0]+"/krb5/plugins/kdb", "[logging]", "default = STDERR",
		"[realms]", name+" = {", "database_name = "+r.dir+"/db", "key_stash_file = "+r.dir+"/stash", "default_principal_flags = +preauth", "}"))
	run(t, "", "kdb5_util", "-r", name, "create", "-s", "-P", "master-password")
	run(t, commands, "kadmin.local", "-r", name)
	serve(t, r.kdc, "krb5kdc", "-n", "-r", name)
}

// java returns the command that runs a class of Apache Kafka.
func java(t *testing.T, args ...string) []string {
	hosts := write(t, fmt.Sprint("127.0.0.1 localhost ", must(os.Hostname())), shortHost)
	return append([]string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", root + "/bin/kafka/*",
		"-Djdk.net.hosts.file=" + hosts, "-Djava.security.krb5.conf=" + os.Getenv("KRB5_CONFIG")}, args...)
}
