//go:build kerberos

package kerberos

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func wantFailure(t *testing.T, want string, args ...string) {
	t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		t.Errorf("got %v and %q, want a failure with %q", err, out, want)
	}
}

// prependConfig gives lines precedence over the present krb5.conf.
func prependConfig(t *testing.T, lines ...string) {
	t.Setenv("KRB5_CONFIG", write(t, append(lines, string(must(os.ReadFile(os.Getenv("KRB5_CONFIG")))))...))
}

func realmSection(name string, kdcs ...string) string {
	return fmt.Sprintf("[realms]\n%s = {\nkdc = %s\n}", name, strings.Join(kdcs, "\nkdc = "))
}

func TestClient(t *testing.T) {
	pawl, r := *binary, startRealm(t)
	addr := startCluster(t, r, pawl, 1)
	login := r.block(clientBlock, addr)
	admin := "--command-config=" + write(t, login)
	cached := "--command-config=" + write(t, "bootstrap.servers="+addr, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=GSSAPI")
	kinit := []string{"kinit", "-k", "-t", r.dir + "/admin.keytab", "admin@EXAMPLE.COM"}

	t.Run("files as kinit reads them", func(t *testing.T) {
		realms := realmSection("EXAMPLE.COM", r.kdc)
		includeDir := func(name string) string {
			dir := t.TempDir()
			must(0, os.WriteFile(filepath.Join(dir, name), []byte(realms+"\n"), 0o600))
			must(0, os.Symlink(os.DevNull, dir+"/disabled"))
			must(0, os.Symlink(t.TempDir(), dir+"/directory"))
			return "includedir " + dir
		}
		cycle := write(t)
		must(0, os.WriteFile(cycle, []byte("include "+cycle+"\n"), 0o600))
		for name, list := range map[string]string{
			"include":                write(t, "include "+write(t, realms), noDNS),
			"include in a section":   write(t, noDNS, strings.Replace(realms, "\n", "\ninclude "+write(t, "[logging]")+"\n", 1)),
			"includedir":             write(t, includeDir("freeipa-realm"), noDNS),
			"includedir with .conf":  write(t, includeDir("a.b.conf"), noDNS),
			"ignored backup":         write(t, includeDir("realm.rpmsave"), noDNS),
			"ignored hidden file":    write(t, includeDir(".realm.conf"), noDNS),
			"brace on the next line": write(t, noDNS, strings.Replace(realms, "{", "\n{", 1)),
			"final markers":          write(t, noDNS, strings.NewReplacer("]", "]*", "}", "}*").Replace(realms)),
			"several files":          write(t, noDNS) + ":" + r.dir + "/missing:" + write(t, realms),
			"a directory":            write(t, noDNS) + ":" + filepath.Dir(write(t, realms)),
			"missing include":        write(t, noDNS, realms, "include "+r.dir+"/missing"),
			"cycle":                  write(t, noDNS, realms, "include "+cycle),
		} {
			t.Setenv("KRB5_CONFIG", list)
			// kinit follows a cycle until it has no file descriptors left.
			want, kinitErr := exec.Command("sh", append([]string{"-c", `ulimit -n 256; exec "$@"`, "sh"}, kinit...)...).CombinedOutput()
			if got, err := exec.Command(pawl, "topic", "list", admin).CombinedOutput(); (err == nil) != (kinitErr == nil) {
				t.Errorf("%s: pawl: %v %s; kinit: %v %s", name, err, got, kinitErr, want)
			}
		}
	})
	t.Run("default_ccache_name", func(t *testing.T) {
		t.Setenv("KRB5CCNAME", "")
		os.Unsetenv("KRB5CCNAME")
		prependConfig(t, "[libdefaults]", "default_ccache_name = FILE:"+t.TempDir()+"/%{username}_%{uid}")
		run(t, "", kinit...)
		run(t, "", pawl, "topic", "list", cached)
	})
	t.Run("silent KDCs", func(t *testing.T) {
		var silent []string
		for range 4 {
			l := must(net.Listen("tcp", "127.0.0.1:0"))
			defer l.Close()
			silent = append(silent, l.Addr().String())
		}
		prependConfig(t, realmSection("EXAMPLE.COM", silent...))
		run(t, "", pawl, "topic", "create", "orders", admin)
		t.Setenv("KRB5_CONFIG", write(t, noDNS, realmSection("EXAMPLE.COM", silent...)))
		wantFailure(t, silent[0]+": i/o timeout", pawl, "topic", "list", admin)
	})
	t.Run("outdated keytab", func(t *testing.T) {
		run(t, fmt.Sprintf("addpol -maxfailure 6 lock\naddprinc -policy lock -randkey app\nktadd -k %s/app.keytab app\ncpw -randkey app\n", r.dir), "kadmin.local")
		brokers := addr + "," + strings.Replace(addr, "localhost", "127.0.0.1", 1)
		outdated := write(t, strings.NewReplacer("admin.keytab", "app.keytab", "admin@", "app@").Replace(login))
		wantFailure(t, "login as app@EXAMPLE.COM", pawl, "topic", "list", "--brokers", brokers, "--command-config", outdated)
		wantOutput(t, "Failed password attempts: 1\n", "kadmin.local", "-q", "getprinc app")
		// The broker logs in, and retries until the command ends.
		wantFailure(t, "outdated", pawl, "link", "create", "old", "--from", brokers, "--from-config", outdated, admin)
		wantOutput(t, "Failed password attempts: 2\n", "kadmin.local", "-q", "getprinc app")
	})
	t.Run("a replica that lacks the key", func(t *testing.T) {
		replica := newRealm(t)
		replica.startKDC(t, "EXAMPLE.COM", "addprinc -randkey admin\n")
		byName := strings.Replace(replica.kdc, "127.0.0.1", "localhost", 1) // kinit tells KDCs apart by their hosts
		prependConfig(t, realmSection("EXAMPLE.COM", byName+"\nprimary_kdc = "+r.kdc))
		run(t, "", kinit...)
		run(t, "", pawl, "topic", "list", admin)
	})
	t.Run("a trusted realm without domain_realm", func(t *testing.T) {
		const trust = "addprinc -pw shared krbtgt/EXAMPLE.COM@PARTNER.COM\n"
		run(t, trust, "kadmin.local")
		partner := newRealm(t)
		prependConfig(t, realmSection("PARTNER.COM", partner.kdc))
		partner.startKDC(t, "PARTNER.COM", trust+"addprinc -randkey bob\nktadd -k "+r.dir+"/bob.keytab bob\n")
		run(t, "", "kinit", "-k", "-t", r.dir+"/bob.keytab", "bob@PARTNER.COM")
		run(t, "", pawl, "topic", "list", cached)
	})
}
