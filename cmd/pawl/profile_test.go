package main

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/commands"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
)

// account runs commands in the test's process, with a home directory of its own.
type account struct {
	t   *testing.T
	ctx context.Context
	env map[string]string
}

// newAccount returns an account without a network.
func newAccount(t *testing.T) account {
	ctx := dialer.WithNetwork(t.Context(), func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("no network")}
	})
	return account{t, ctx, map[string]string{"HOME": t.TempDir()}}
}

func (u account) with(variable, value string) account {
	u.env = maps.Clone(u.env)
	u.env[variable] = value
	return u
}

func (u account) app(out, err *bytes.Buffer) *cli.App {
	return cli.New(strings.NewReader(""), out, err, func(key string) string { return u.env[key] })
}

// expect checks a command's exit code and that its output has the texts. It returns standard error.
func (u account) expect(code int, line string, texts ...string) string {
	u.t.Helper()
	var stdout, stderr bytes.Buffer
	app := u.app(&stdout, &stderr)
	if got := app.Execute(u.ctx, commands.Root(app), strings.Fields(line)); got != code {
		u.t.Fatalf("pawl %s: exit %d, want %d:\n%s%s", line, got, code, &stdout, &stderr)
	}
	for _, text := range texts {
		if !strings.Contains(stdout.String()+stderr.String(), text) {
			u.t.Errorf("pawl %s: want %q in:\n%s%s", line, text, &stdout, &stderr)
		}
	}
	return stderr.String()
}

// connection returns the principal and the brokers of a command, and what it prints before it runs.
func (u account) connection(line string, flags ...string) (target, notes string) {
	u.t.Helper()
	var stdout, stderr bytes.Buffer
	app := u.app(&stdout, &stderr)
	cmd, args, err := commands.Root(app).Find(strings.Fields(line))
	if err != nil {
		u.t.Fatal(err)
	}
	cmd.Args, cmd.PreRunE = nil, nil
	cmd.RunE = func(*cobra.Command, []string) error {
		seeds, _, err := app.ClientOptions()
		target, notes = app.Principal(u.ctx)+"@"+strings.Join(seeds, ","), stderr.String()
		return err
	}
	if app.Execute(u.ctx, cmd.Root(), append(strings.Fields(line), flags...)) != cli.ExitOK {
		u.t.Fatalf("%s %s: %s", cmd.CommandPath(), args, &stderr)
	}
	return strings.TrimPrefix(target, "User:"), notes
}

func writePrivate(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestProfilePrecedence(t *testing.T) {
	u := newAccount(t)
	t.Chdir(t.TempDir())
	writePrivate(t, "other", "bootstrap.servers=other:1")
	writePrivate(t, "bob", "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config="+
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="bob" password="b";`)
	u.expect(0, "profile create prod --brokers prod:1 -X security.protocol=SASL_PLAINTEXT -X sasl.username=alice -X sasl.password=a")
	u.expect(0, "profile use prod")
	u.with("PAWL_COMMAND_CONFIG", "bob").expect(0, "profile create test --brokers test:1")
	u.expect(0, "profile create eve --brokers a:1 --command-config bob -X sasl.username=eve -X sasl.password=e")
	saved, err := os.ReadFile(filepath.Join(u.env["HOME"], ".config/pawl/profiles/eve.properties"))
	if err != nil || bytes.Contains(saved, []byte("bob")) {
		t.Errorf("the profile keeps the login that it overrides: %s, %v", saved, err)
	}
	const none = "ANONYMOUS@127.0.0.1:9092"
	for _, c := range []struct{ variable, line, want string }{
		{"", "topic list", "alice@prod:1"},
		{"", "topic list --profile test", "ANONYMOUS@test:1"},
		{"", "topic list --profile none", none},
		{"PAWL_PROFILE=test", "topic list", "ANONYMOUS@test:1"},
		{"PAWL_PROFILE=test", "topic list --profile prod", "alice@prod:1"},
		{"PAWL_PROFILE=none", "topic list", none},
		{"", "topic list -X sasl.username=carol", "carol@prod:1"},
		{"", "topic list --command-config bob --profile prod", "bob@prod:1"},
		{"", "topic list --brokers other:1", "ANONYMOUS@other:1"},
		{"", "topic list -X bootstrap.servers=other:1", "ANONYMOUS@other:1"},
		{"PAWL_BROKERS=other:1", "topic list", "ANONYMOUS@other:1"},
		{"PAWL_COMMAND_CONFIG=other", "topic list", "ANONYMOUS@other:1"},
		{"PAWL_PROFILE=prod", "topic list --brokers other:1", "ANONYMOUS@other:1"},
		{"PAWL_BROKERS=other:1", "topic list --profile prod --brokers prod:2", "alice@prod:2"},
		{"PAWL_BROKERS=other:1", "topic list --profile prod", "ANONYMOUS@other:1"},
		{"PAWL_PROFILE=deleted", "backup verify", none},
		{"", "recover quorum", none},
		{"", "recover quorum --profile prod", "alice@prod:1"},
		{"HOME=", "topic list", none},
		{"HOME=" + os.DevNull, "topic list", none},
		{"XDG_CONFIG_HOME=" + t.TempDir(), "topic list", none},
	} {
		name, value, _ := strings.Cut(c.variable, "=")
		if got, _ := u.with(name, value).connection(c.line); got != c.want {
			t.Errorf("%s pawl %s connects as %s, want %s", c.variable, c.line, got, c.want)
		}
	}
	u.with("PAWL_BROKERS", "other:1").expect(2, "topic delete t --profile test", "--profile test conflicts with other:1")
	u.with("PAWL_REGISTRY", "other:2").expect(2, "schema delete s --yes --profile test", "conflicts with other:2")
	overridden := u.with("PAWL_BROKERS", "other:1")
	overridden.with("PAWL_PROFILE", "test").expect(1, "topic delete t", "using other:1, which overrides profile test")
	overridden.expect(1, "topic list --profile tset", `unknown profile "tset"`)
	const asDave = `-Xsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ` +
		`username="dave" password="d";`
	if got, _ := u.connection("topic list", asDave); got != "dave@prod:1" {
		t.Errorf("a JAAS flag connects as %s", got)
	}
	overridden.expect(0, "profile use test", "PAWL_BROKERS is set")
}

func TestDestructiveCommandsNameTheProfile(t *testing.T) {
	u := newAccount(t).with("PAWL_PROFILE", "prod")
	u.expect(0, "profile create prod --brokers prod:1")
	for line := range strings.SplitSeq("topic delete,topic trim,topic purge,topic config,group delete,group seek,"+
		"consume --group g,produce,txn abort,acl delete,user delete,quota delete,schema delete,link failover,verify,"+
		"backup restore,recover skip,recover store,cluster apply,cluster elect,cluster voters remove,bench consume", ",") {
		if _, notes := u.connection(line); notes != "note: using profile prod (prod:1)\n" {
			t.Errorf("pawl %s prints %q", line, notes)
		}
	}
	for _, line := range []string{"topic list", "consume", "topic delete --brokers other:1"} {
		if _, notes := u.connection(line); notes != "" {
			t.Errorf("pawl %s prints %q", line, notes)
		}
	}
	u.expect(1, "topic list", "pawl topic list (profile prod): no broker at prod:1")
}

func TestProfileFiles(t *testing.T) {
	u := newAccount(t)
	u.expect(0, "profile list --json", "[]")
	u.expect(0, "profile use none")
	for _, line := range []string{"profile use prod", "profile delete prod", "topic list --profile prod"} {
		u.expect(1, line, `unknown profile "prod"`)
	}
	u.with("PAWL_PROFILE", "prod").expect(1, "topic list", `unknown profile "prod"`)
	u.with("HOME", "").expect(1, "profile create prod --brokers a:1", "no home directory")
	u.expect(1, "topic list --profile=", "invalid profile name")
	for _, name := range []string{"../a", "a/b", `a\b`, "..", "none", strings.Repeat("a", 65)} {
		u.expect(1, "profile create --brokers a:1 "+name, "invalid profile name")
		u.expect(1, "profile delete "+name, "invalid profile name")
	}
	u.expect(2, "profile create prod", "--brokers")
	u.expect(2, "profile create prod --brokers a:b", "--brokers")
	const create = "profile create prod --brokers a:1"
	u.expect(2, create+" -X security.protocol=TLS", "security.protocol")
	u.expect(2, create+" -X sasl.oauthbearer.token.endpoint.url=file:token", "absolute path")

	u.expect(0, create, "pawl profile use prod")
	u.expect(0, "profile use prod")
	u.expect(0, "profile list --json", `[{"profile":"prod","current":true,"brokers":["a:1"]}]`)
	u.expect(0, "profile use none")
	u.expect(0, "profile list --json", `"current":false`)
	u.expect(0, "profile use prod")
	u.expect(1, create, "pawl profile delete prod")
	u.expect(0, "profile delete prod")
	u.expect(0, create)
	u.expect(0, "profile list --json", `"current":false`)

	file := filepath.Join(u.env["HOME"], ".config/pawl/profiles/prod.properties")
	for _, path := range []string{file, filepath.Dir(file)} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s is not private: %v", path, err)
		}
	}
	os.Chmod(file, 0o644)
	u.expect(1, "topic list --profile prod", "chmod 600")
	os.Chmod(file, 0o600)
	u.expect(0, "profile use prod")
	writePrivate(t, file, "")
	u.expect(1, "topic list", "has no bootstrap.servers")
}

func TestProfileOfASecureCluster(t *testing.T) {
	t.Setenv("PAWL_PROFILE", "other") // neither a setting of the nodes, nor used beside PAWL_BROKERS
	s := newRegistryShell(t, "--secure")
	s.logged("use profile other; for this cluster: export PAWL_BROKERS=" + s.Brokers[0])
	s.ok("", "topic", "list")
	u := newAccount(t)
	u.ctx = s.ctx
	t.Chdir(filepath.Dir(s.Security.ClientConfig))
	u.expect(0, "profile create dev --command-config client.properties -X ssl.truststore.location=ca.pem --registry "+s.address)
	t.Chdir(t.TempDir())
	u.expect(0, "profile use dev")
	u.expect(0, "topic create orders --timeout 1m", "using profile dev")
	u.expect(0, "schema list --timeout 1m")
	u.expect(1, "topic list --brokers "+s.Brokers[0], "if it requires TLS or SASL")
}
