package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// table checks the rows that a command prints below its header.
func (p pawl) table(in, args string, want ...string) {
	p.t.Helper()
	_, rows, _ := strings.Cut(p.ok(in, strings.Fields(args)...), "\n")
	if strings.Join(strings.Fields(rows), " ") != strings.Join(want, " ") {
		p.t.Errorf("pawl %s printed\n%swant %q", args, rows, want)
	}
}

func TestUserCommands(t *testing.T) {
	p := cluster(t)
	p.table("one\n", "user create alice", "alice SCRAM-SHA-256 4096", "alice SCRAM-SHA-512 4096")
	for args, want := range map[string]string{"user create alice": "already exists", "user update bob": "does not exist", "user delete bob": "no SCRAM credential"} {
		if code, _, err := p.run("two", strings.Fields(args)...); code != ExitFailure || !strings.Contains(err, want) {
			t.Errorf("pawl %s: exit %d, %s", args, code, err)
		}
	}
	code, _, warning := p.run("two", "user", "update", "alice", "--mechanism", "SCRAM-SHA-512", "--iterations", "6000")
	if code != ExitOK || !strings.Contains(warning, "SCRAM-SHA-256 is unchanged") {
		t.Errorf("updating one mechanism: exit %d, %q", code, warning)
	}
	p.table("", "user delete alice --mechanism SCRAM-SHA-256", "alice SCRAM-SHA-256 4096")
	p.table("two", "user update alice --mechanism scram-sha-512 --iterations 5000", "alice SCRAM-SHA-512 5000")
	p.table("", "user list", "alice SCRAM-SHA-512 5000")
}

func TestACLCommands(t *testing.T) {
	p := cluster(t)
	group, deny := "User:alice * ALLOW READ GROUP LITERAL g", "User:CN=b,O=c ::1 DENY ALL TOPIC PREFIXED t"
	read, describe := "User:alice * ALLOW READ TOPIC LITERAL t", "User:alice * ALLOW DESCRIBE TOPIC LITERAL t"
	p.table("", "acl create --principal alice --consumer --topic t --group g", read, describe, group)
	p.table("", "acl create --principal User:CN=b,O=c --deny --operation all --topic t --pattern prefixed --host ::1", deny)
	p.table("", "acl list --deny", deny)
	p.table("", "acl delete --principal alice --topic t", read, describe)
	p.table("", "acl list", deny, group)
	p.table("", "acl delete --all", deny, group)
	p.refused(ExitFailure, "no ACL matches", "acl", "delete", "--all")
	if got := p.ok("", "acl", "list", "--json"); got != "[]\n" {
		t.Errorf("got %q, want an empty array", got)
	}
}

func TestQuotaCommands(t *testing.T) {
	p := cluster(t)
	produce, fetch, request := "user=a producer_byte_rate 1000000", "user=a consumer_byte_rate 5", "user=a,client-id=<default> request_percentage 0.5"
	p.table("", "quota set --user a producer_byte_rate=1e6 consumer_byte_rate=5", fetch, produce)
	p.table("", "quota set --user a --default-client-id request_percentage=0.5", request)
	p.table("", "quota delete --user a consumer_byte_rate", fetch)
	p.table("", "quota list --user a", produce, request)
	p.table("", "quota delete --user a", produce)
	p.table("", "quota list", request)
}

func TestSecurityCommandUsage(t *testing.T) {
	p := cluster(t)
	for args, want := range map[string]string{
		"user create a":                                                 "want a password",
		"user create a --iterations 1":                                  "want 4096 to 16384",
		"user create a --mechanism PLAIN":                               "want SCRAM",
		"acl create --topic t --producer":                               "--principal is missing",
		"acl create --principal a --operation read":                     "name a resource",
		"acl create --principal a --topic t":                            "name the operations",
		"acl create --principal a --group g --operation write":          "does not apply",
		"acl create --principal user:a --topic t --producer":            "such as User:alice",
		"acl create --principal a --topic t* --producer":                "matches no topic",
		"acl create --principal a --topic t --producer --host h":        "want an IP address",
		"acl create --principal a --topic t --producer --pattern match": "want literal or prefixed",
		"acl delete":                                     "--all",
		"acl delete --topic t --principal=":              "is empty",
		"acl delete --topic t --operation=":              "is empty",
		"acl delete --group g --producer":                "--producer applies",
		"acl list --allow --deny":                        "cannot be combined",
		"quota set producer_byte_rate=1":                 "name an entity",
		"quota set --user= producer_byte_rate=1":         "is empty",
		"quota set --user a producer_byte_rate=NaN":      "positive number",
		"quota delete --user a rate":                     "unknown quota",
		"topic list -X sasl.pasword=secret":              "-X sasl.pasword: ",
		"topic list -X security.protocol=TLS":            "security.protocol",
		"topic list --command-config missing.properties": "missing.properties",
	} {
		p.refused(ExitUsage, want, strings.Fields(args)...)
	}
}

func TestLeftoverCommandConfigIsNamed(t *testing.T) {
	p := cluster(t)
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=u\nsasl.password=p\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var output strings.Builder
	app := New(nil, &output, &output, func(key string) string { return map[string]string{"PAWL_COMMAND_CONFIG": file}[key] })
	code := app.Execute(t.Context(), app.Root(), []string{"topic", "list", "--brokers", p.brokers})
	if code != ExitFailure || !strings.Contains(output.String(), "unset PAWL_COMMAND_CONFIG") {
		t.Errorf("exit %d: %s", code, &output)
	}
	p.ok("", "topic", "list")
}

func TestCommandConfig(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "admin", "one"), kfake.Superuser("PLAIN", "bob", "two"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	file := filepath.Join(t.TempDir(), "client.properties")
	text := "bootstrap.servers = SASL_PLAINTEXT://" + c.ListenAddrs()[0] + `
linger.ms=5
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username="admin" password="one";
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p := pawl{t: t}
	p.ok("", "topic", "list", "--command-config", file)
	p.ok("", "bench", "produce", "--driver", "raw", "--records", "10", "--command-config", file)
	p.ok("", "topic", "list", "--command-config", file, "-X", "sasl.mechanisms=PLAIN", "-X", "sasl.username=bob", "-X", "sasl.password=two")
	p.refused(ExitFailure, "if it requires TLS or SASL", "topic", "list", "--brokers", c.ListenAddrs()[0])
}

func TestACLOfAURI(t *testing.T) {
	p := cluster(t)
	const entry = "spiffe://prod/sa/app * DENY WRITE TOPIC LITERAL t"
	p.table("", "acl create --principal spiffe://prod/sa/app --deny --operation write --topic t", "User:"+entry)

	client, err := kgo.NewClient(kgo.SeedBrokers(p.brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	acls, err := describeACLs(t.Context(), client, everyACL)
	if err != nil {
		t.Fatal(err)
	}
	acls[0].Principal = "spiffe://prod/sa/app" // as another tool may store it
	if _, err := createACLs(t.Context(), client, acls); err != nil {
		t.Fatal(err)
	}
	p.table("", "acl delete --principal spiffe://prod/sa/app", "User:"+entry, entry)
}

func TestLikelySlipsGetAHint(t *testing.T) {
	p := cluster(t)
	p.line("topic create slips")
	const acl, consume = "acl create --topic t --producer --principal ", "consume slips -e "
	for line, want := range map[string]string{
		acl + "alice@EXAMPLE.COM": "such as User:alice", acl + "app/host@EXAMPLE.COM": "such as User:app", acl + "alice@example.com": "", acl + "alice": "",
		consume + "-f json": "--json", consume + "-from-beginning": "--from start", consume + "--json --from start": "", consume + "-f %k": "", consume + `-f .\n`: "",
	} {
		p.warns(line, want)
		if _, _, errs := p.run("", strings.Fields(line)...); want == "" && strings.Contains(errs, "warning") {
			t.Errorf("pawl %s: %s", line, errs)
		}
	}
}
