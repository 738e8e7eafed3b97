package cli

import (
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// startWithACLs starts a node that enforces ACLs. The commands of admin are anonymous, which is the super user, and
// those of users go to a SASL listener.
func startWithACLs(t *testing.T, settings ...string) (admin, users pawl) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var loader config.Flags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	loader.Register(flags)
	for _, setting := range append([]string{
		"log.dirs=" + t.TempDir(), "listeners=ADMIN://127.0.0.1:0,USERS://127.0.0.1:0", "inter.broker.listener.name=ADMIN",
		"listener.security.protocol.map=ADMIN:PLAINTEXT,USERS:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
		"listener.name.users.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_worker=secret user_operator=secret;",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
	}, settings...) {
		must(flags.Set("set", setting))
	}
	loaded, err := loader.Load(nil)
	must(err)
	cfg, err := brokerconfig.From(loaded)
	must(err)
	node, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	must(err)
	t.Cleanup(func() { must(node.Shutdown()) })
	<-node.Ready()
	return pawl{t, node.ListenerAddr("ADMIN")}, pawl{t, node.ListenerAddr("USERS")}
}

func loginFlags(user string) string {
	return " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.password=secret -X sasl.username=" + user
}

// documentedACLs returns the flags of pawl acl create in a row of the manual's table, with the names of queue.
func documentedACLs(t *testing.T, purpose string) (acls []string) {
	page, err := os.ReadFile("../../../../docs/operations/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, row, _ := strings.Cut(string(page), "\n| "+purpose)
	row, _, _ = strings.Cut(row, "\n")
	names := strings.NewReplacer(" T", " jobs", " G", " workers", " DLQ", " dlq.jobs")
	for _, match := range regexp.MustCompile("`(--[^`]+)`").FindAllStringSubmatch(row, -1) {
		acls = append(acls, names.Replace(match[1]))
	}
	if len(acls) == 0 {
		t.Fatalf("docs/operations/security.md has no ACLs for %s", purpose)
	}
	return acls
}

func TestQueueWithTheDocumentedACLs(t *testing.T) {
	admin, users := startWithACLs(t)
	worker, operator := loginFlags("worker"), loginFlags("operator")
	admin.line("topic create jobs")
	admin.line("topic create dlq.jobs --config errors.deadletterqueue.group.enable=true")
	admin.ok("a", "produce", "jobs")

	admin.line("acl create --principal operator " + documentedACLs(t, "`pawl group config`")[0])
	users.line("group config workers --set errors.deadletterqueue.topic.name=dlq.jobs" + operator)
	admin.line("acl delete --principal operator")

	admin.line("acl create --principal worker " + documentedACLs(t, "consuming")[0])
	users.line("group seek workers --share --topic jobs --to start" + worker)
	users.expect("consume jobs --group workers --share --ack reject --count 1"+worker, "^a$")
	admin.await("group describe workers", "lag 0 ")

	for _, acl := range documentedACLs(t, "`pawl group redrive`") {
		if out, _ := users.redrive(ExitFailure, strings.Fields(operator)...); !strings.Contains(out, "AUTHORIZATION_FAILED") || strings.Contains(out, "skip") {
			t.Errorf("without %s, redrive prints %q", acl, out)
		}
		admin.line("acl create --principal operator " + acl)
	}
	users.redrive(ExitOK, strings.Fields(operator)...)
	admin.expect("consume jobs --until-end", "^a a$")
}

func TestProduceAdvisesTheMissingACL(t *testing.T) {
	admin, users := startWithACLs(t)
	admin.line("topic create jobs")
	admin.line("acl create --principal worker --operation read --topic jobs")
	produce := strings.Fields("produce jobs" + loginFlags("worker"))
	_, _, errs := users.run("a", produce...)
	_, advice, ok := strings.Cut(errs, "with: pawl ")
	if !ok {
		t.Fatalf("produce prints %q", errs)
	}
	admin.line(strings.Replace(advice, "NAME", "worker", 1))
	users.ok("a", produce...)
}
