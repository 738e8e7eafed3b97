package clusterfile

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/rebalance"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

// node is a broker that enforces ACLs. Commands run as the anonymous super user, or as user at a SCRAM listener.
type node struct {
	*testing.T
	admin, users string // the listeners' addresses
	user         string
	dir          string
	env          map[string]string
	in           io.Reader
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, extra ...string) node {
	var loader config.Flags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	loader.Register(flags)
	for _, setting := range append(extra,
		"log.dirs="+t.TempDir(), "listeners=ADMIN://127.0.0.1:0,USERS://127.0.0.1:0", "inter.broker.listener.name=ADMIN",
		"listener.security.protocol.map=ADMIN:PLAINTEXT,USERS:SASL_PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	) {
		must(t, flags.Set("set", setting))
	}
	loaded, err := loader.Load(nil)
	must(t, err)
	cfg, err := brokerconfig.From(loaded)
	must(t, err)
	broker, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { must(t, broker.Shutdown()) })
	<-broker.Ready()
	return node{
		T: t, admin: broker.ListenerAddr("ADMIN"), users: broker.ListenerAddr("USERS"), dir: t.TempDir(),
		env: map[string]string{"PW": "hunter2", "BILLING_PASSWORD": "hunter2"}, in: strings.NewReader(""),
	}
}

func (n node) as(user string) node {
	n.user = user
	return n
}

// run runs a command, with a file unless that is empty, and checks the exit code and that the output has each text.
func (n node) run(code int, line, file string, texts ...string) string {
	n.Helper()
	addr := n.admin
	if n.user != "" {
		addr = n.users
		line += " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 -X sasl.password=hunter2 -X sasl.username=" + n.user
	}
	args := append(strings.Fields(line), "--brokers", addr, "--timeout", "1m")
	if file != "" {
		path := filepath.Join(n.dir, "cluster.yaml")
		must(n, os.WriteFile(path, []byte(file), 0o600))
		args = append(args, "--file", path)
	}
	var out strings.Builder
	app := cli.New(n.in, &out, &out, func(key string) string { return n.env[key] })
	root, parent := app.Root(), &cobra.Command{Use: "cluster"}
	app.ClientFlags(parent)
	parent.AddCommand(Commands(app)...)
	root.AddCommand(parent)
	topic, _, err := root.Find([]string{"topic"})
	must(n, err)
	topic.AddCommand(rebalance.ReplicasCommand(app))
	got := app.Execute(n.Context(), root, args)
	lacks := func(text string) bool { return !strings.Contains(out.String(), text) }
	if got != code || slices.ContainsFunc(texts, lacks) || !lacks("hunter") || !lacks("warning") && !slices.Contains(texts, "warning") {
		n.Errorf("pawl %s with\n%s\nwant exit %d and %q, without a password or warning; got exit %d:\n%s", line, file, code, texts, got, &out)
	}
	return out.String()
}

const (
	applyLine = "cluster apply --yes"
	pruneLine = applyLine + " --prune"
	end       = "\nend: true\n"
)

func (n node) export() string { return n.as("").run(0, "cluster export", "") }

// rejects checks that a command fails and changes nothing.
func (n node) rejects(line, file string, texts ...string) {
	n.Helper()
	before := n.export()
	n.run(1, line, file, texts...)
	if after := n.export(); after != before {
		n.Errorf("%s changed the cluster to\n%s", file, after)
	}
}

// manualBlock returns the manual's code block in a language.
func manualBlock(t testing.TB, language string) string {
	page, err := os.ReadFile("../../../../docs/operations/cluster-file.md")
	must(t, err)
	_, block, _ := strings.Cut(string(page), "```"+language+"\n")
	block, _, _ = strings.Cut(block, "```")
	return block
}

func TestManualExample(t *testing.T) {
	n, file := start(t), manualBlock(t, "yaml")
	n.rejects("cluster diff", file, "differs")
	n.rejects("cluster apply", file, "not confirmed")
	n.run(0, "cluster apply --dry-run", file)
	n.run(0, applyLine, file, "applied")
	n.run(0, applyLine+" --json", file, `"changes":[]`)
	n.run(0, "cluster diff", file)
	n.as("billing").run(0, "topic list", "", "orders")
	n.run(1, "cluster diff", strings.Replace(file, "30d", "1d", 1), manualBlock(t, "text"))

	exported, other := n.export(), start(t)
	n.run(0, "cluster diff --prune", exported)
	other.rejects(applyLine, exported, "user billing needs a password")
	other.run(0, applyLine, strings.Replace(exported, "  billing:\n", "  billing:\n    password: {env: PW}\n", 1))
	other.run(0, "cluster export", "", exported)
}

func TestQuotaNamedLikeTheDefault(t *testing.T) {
	from, to := start(t), start(t)
	for i, entity := range []string{"--default-client-id", "--client-id <default>", `--client-id \<default>`} {
		from.run(0, "quota set "+entity+" producer_byte_rate="+strings.Repeat("1", i+1), "")
	}
	to.run(0, applyLine, from.export())
	to.run(0, "quota list --json", "", from.run(0, "quota list --json", ""))
}

func TestOnlyPruneRemoves(t *testing.T) {
	n := start(t)
	n.run(0, "topic create __private", "")
	empty := n.export()
	n.run(0, "topic create _schemas", "")
	n.run(0, applyLine, manualBlock(t, "yaml"))
	full := n.export()
	n.run(0, applyLine, empty, "kept without --prune")
	n.run(1, "cluster diff", empty, "extra  topic orders")
	n.run(0, "cluster diff --ignore-extras", empty)
	n.run(0, pruneLine, end)
	n.run(0, "cluster export", "", full)
	n.rejects(pruneLine, "\n", "empty")
	n.rejects(pruneLine, "topics: {}", "truncated")
	n.run(0, pruneLine, empty, "DELETES RECORDS: all of them")
	n.run(0, "cluster export", "", empty)
	n.run(0, "topic create __private --if-not-exists", "", "already exists")
	n.run(1, "topic create __private", "", "already exists")
	n.run(0, "topic describe _schemas", "")
	n.run(0, "topic create new --if-not-exists", "", "created")
}

func TestRevertedPruneAdvisesUndelete(t *testing.T) {
	n := start(t, "pawl.trash.retention.ms=86400000")
	const file = "topics: {t: {}}"
	n.run(0, applyLine, file)
	n.run(0, pruneLine, "topics: {}"+end)
	n.run(0, "cluster apply --dry-run", "topics: {other: {}}")
	_, advice, _ := strings.Cut(n.run(0, "cluster apply --dry-run", file, "warning"), "first run pawl ")
	advice, _, _ = strings.Cut(advice, "\n")
	n.run(0, advice, "")
	n.run(0, "cluster diff", file)
}

func TestUnreadableTrashIsMarked(t *testing.T) {
	n := start(t, "pawl.trash.retention.ms=86400000")
	n.run(0, applyLine, `users: {ops: {password: {env: PW}}}
acls: [{principal: ops, allow: [describe-configs, alter-configs], cluster: true}, {principal: ops, allow: all, topic: "*"}]`)
	n.as("ops").run(0, "cluster apply --dry-run", "settings: {log.cleanup.policy: compact}"+end, "topic * in the trash", "DELETES RECORDS", "the trash cannot be read")
}

func TestExportWarnsOfAnACLThatApplyRejects(t *testing.T) {
	n := start(t)
	n.run(0, "acl create --principal u --operation read --topic t --host fe80::1%eth0", "")
	n.run(0, "cluster export", "", "warning", "apply will not create the ACL", "without a zone")
}

func TestInvalidPlanChangesNothing(t *testing.T) {
	n := start(t)
	n.run(0, applyLine, "topics: {t: {partitions: 2}}")
	for rest, want := range map[string]string{
		"  t: {partitions: 1}":                                                "line 3: topic t has 2 partitions",
		"  t: {settings: {retention.ms: 6048}}":                               "truncated",
		"  z: {replication: 2}":                                               "INVALID_REPLICATION_FACTOR",
		"  z:\n    settings:\n      retension.ms: 1":                          "line 5: topic z",
		"  y.z: {}\n  y_z: {}":                                                "collides",
		"settings: {log.retension.ms: 1}":                                     "did you mean log.retention.ms",
		"groups: {g: {share.auto.offset.reset: never}}":                       "line 3: group g",
		"quotas: [{user: u, producer_byte_rate: 1.5}]":                        "line 3: quota user=u",
		"users: {u: {password: {env: hunter2}}}":                              "unset",
		"users: {u: {password: {file: hunter2}}}":                             "no such file",
		"acls: [{principal: u, allow: all, topic: t, host: '::ffff:0:0/96'}]": "IPv4 notation",
		"acls: [{principal: u, allow: write, group: g}]":                      "line 3: WRITE does not apply",
		"acls: [{principal: u, allow: all, cluster: false}]":                  "cluster: true",
	} {
		n.rejects(applyLine, "topics:\n  a: {}\n"+rest, want)
	}
}

func TestReplicatedClusterWithoutAuthorizer(t *testing.T) {
	n := node{T: t, admin: pawltest.Start(t, pawltest.Nodes(3)).Addrs()[0], dir: t.TempDir()}
	n.run(0, applyLine, "topics: {t: {replication: 1}}")
	const file, advice = "topics: {t: {partitions: 2, replication: 2}}", "topic replicas t 2"
	n.rejects(applyLine, file, advice)
	n.run(0, advice, "")
	n.run(0, applyLine, file, "partitions 1 -> 2")
	n.run(0, "cluster diff", n.export())
	n.rejects(applyLine, "acls: [{principal: u, allow: read, topic: t}]", "authorizer.class.name")
}

func TestSpellingIsNoDifference(t *testing.T) {
	n := start(t)
	n.run(0, applyLine, `topics: {007: {settings: {cleanup.policy: [compact, delete], min.cleanable.dirty.ratio: 0.5, preallocate: true, segment.ms: 100000}}}
groups: {"null": &g {share.auto.offset.reset: earliest}, "a: b\n": {<<: *g}}`)
	n.run(0, "cluster diff", `topics: {"007": {settings: {cleanup.policy: "compact, delete", min.cleanable.dirty.ratio: .50, preallocate: TRUE, segment.ms: +0100000}}}`)
	n.run(0, "cluster diff", n.export())
}

func TestLossIsMarked(t *testing.T) {
	n := start(t, "log.retention.hours=1")
	file := func(state string) string {
		cluster, topic, _ := strings.Cut(state, "|")
		return fmt.Sprintf("settings: {%s}\ntopics: {t: {settings: {%s}}}%s", cluster, topic, end)
	}
	for _, c := range []struct{ from, to, reason, first string }{
		{"|", "|retention.ms: 5", "retention.ms 3600000 -> 5", "topic"},
		{"|", "|retention.ms: -1", "", "topic"},
		{"|", "|retention.bytes: 5", "retention.bytes -1 -> 5", "topic"},
		{"|retention.ms: -1", "|", "retention.ms -1 -> 3600000", "topic"},
		{"|retention.ms: 5", "|", "", "topic"},
		{"|cleanup.policy: compact", "|", "cleanup.policy compact -> delete", "topic"},
		{"|cleanup.policy: [compact, delete]", "|", "", "topic"},
		{"|", "log.cleanup.policy: compact|", "cleanup.policy delete -> compact", "cluster"},
		{"log.retention.ms: -1|", "|", "retention.ms -1 -> 3600000", "cluster"},
		{"|", "log.retention.ms: 5|retention.ms: -1", "", "topic"},
		{"|retention.ms: -1", "log.retention.ms: -1|", "", "cluster"},
	} {
		n.run(0, pruneLine, file(c.from))
		out := n.run(0, pruneLine, file(c.to))
		if strings.Contains(out, "DELETES RECORDS: "+c.reason) != (c.reason != "") || !strings.HasPrefix(strings.Fields(out)[1], c.first) {
			t.Errorf("%+v:\n%s", c, out)
		}
	}
	n.run(1, "cluster diff", "settings: {log.retention.ms: 5}", "topic t: DELETES RECORDS")
	n.run(0, pruneLine, file("|retention.ms: -1"))
	n.rejects(pruneLine, file("log.retention.ms: -1, log.retention.bytes: 5|retention.bytes: -1"), "could lose records between")
	n.run(0, pruneLine, file("|retention.ms: -1, retention.bytes: -1"))
	n.run(0, pruneLine, file("log.retention.ms: -1, log.retention.bytes: 5|retention.bytes: -1"))
}

func TestPermissionsAndPasswords(t *testing.T) {
	n := start(t)
	n.run(0, applyLine, `
topics: {mine: {settings: {retention.ms: 5}}, other: {}}
users: {ops: {password: {env: PW}}, team: {password: {env: PW}}}
acls:
  - {principal: ops, allow: all, cluster: true}
  - {principal: team, allow: [create, describe, describe-configs], topic: m, pattern: prefixed}`)
	ops, team := n.as("ops"), n.as("team")
	n.as("nobody").rejects(applyLine, "topics: {m: {}}", "User:nobody", "SASL_AUTHENTICATION_FAILED")
	team.run(0, applyLine, "topics: {m: {}}")
	team.rejects(applyLine, "topics: {m2: {}, mine: {partitions: 2}}", "User:team", "Alter on topic mine")
	team.rejects("cluster diff", "topics: {other: {}}", "Describe on topic other")
	team.rejects("cluster diff", "topics: {m: {settings: {retention.ms: 9}}}", "DELETES RECORDS")
	team.rejects(pruneLine, "topics: {}"+end, "DescribeConfigs on the cluster")
	ops.rejects("cluster export", "", "Describe on topic m")
	ops.rejects(pruneLine, "users: {}"+end, "as whom you are logged in")
	ops.rejects(pruneLine, "acls: []"+end, "your own ACL")
	ops.rejects(applyLine, `acls: [{principal: "*", deny: all, cluster: true}]`, "lock you out")

	n.run(0, applyLine, `acls: [{principal: team, allow: &read [describe, describe-configs], cluster: true}, {principal: team, allow: *read, topic: "*"}]`)
	team.rejects(pruneLine, "topics: {m2: {}}"+end, "Delete on topic m")
	must(t, os.WriteFile(filepath.Join(n.dir, "password"), []byte("\ufeffhunter3\r\n"), 0o600))
	const rotated = "users: {ops: {password: {file: password}, mechanisms: {SCRAM-SHA-512: 4096}}}"
	team.rejects(applyLine, "topics: {m2: {}}\n"+rotated, "Alter on the cluster")
	ops.run(0, applyLine, rotated, "SCRAM-SHA-256 password", "SCRAM-SHA-512 password")
	ops.rejects(applyLine, rotated, "SASL_AUTHENTICATION_FAILED")
	n.env["PW"] = "hunter3"
	team.run(0, "cluster diff --ignore-extras", "users: {ops: {password: {env: PW}}}")
}

func TestFirstClusterACLKeepsTheCallerIn(t *testing.T) {
	n := start(t, "allow.everyone.if.no.acl.found=true")
	n.run(0, applyLine, "users: {ops: {password: {env: PW}}}")
	const file = "acls:\n- {principal: a, allow: describe, cluster: true}\n"
	n.as("ops").rejects(applyLine, file, "lock you out")
	n.as("ops").rejects(applyLine, file+"- {principal: ops, allow: alter, cluster: true, host: 127.0.0.2}", "lock you out")
	n.as("ops").run(0, applyLine, file+"- {principal: ops, allow: alter, cluster: true}")
}

func TestPlanSaysWhoLosesAccess(t *testing.T) {
	n := start(t, "allow.everyone.if.no.acl.found=true")
	n.run(0, "topic create t", "")
	n.run(0, applyLine, "acls: [{principal: a, allow: all, topic: t}]", "every other principal loses READ, WRITE", "on topic t")
}

func TestPlanNamesNewTopicsThatAreOpenToAll(t *testing.T) {
	const file = "topics: {guarded: {}, secret: {}}\nacls: [{principal: a, allow: all, topic: g, pattern: prefixed}]"
	start(t).run(0, applyLine, file)
	start(t, "allow.everyone.if.no.acl.found=true").run(0, applyLine, file, "warning", "every principal can use topic secret,")
}

// yesAfter confirms a plan after it has run.
type yesAfter func()

func (f yesAfter) Read(p []byte) (int, error) {
	f()
	return copy(p, "yes\n"), io.EOF
}

func TestStalePlanIsNotApplied(t *testing.T) {
	n := start(t)
	n.run(0, "topic create t", "")
	operator := n
	operator.in = yesAfter(func() {
		n.run(0, "topic delete t", "")
		n.run(0, "topic create t", "")
	})
	operator.rejects("cluster apply --prune", "topics: {}"+end, "has changed since")
	operator.in = strings.NewReader("yes\n")
	operator.run(0, "cluster apply --prune", "topics: {}"+end, "applied 1 change")
}

func TestTrashCoversTheWholePlan(t *testing.T) {
	n := start(t)
	const off, on = "settings: {}\n", "settings: {pawl.trash.retention.ms: 3600000}\n"
	retention := func(millis int) string {
		return fmt.Sprintf("topics: {t: {settings: {retention.ms: %d}}}%s", millis, end)
	}
	for i, settings := range []string{on, off} { // turned on, then off
		n.run(0, "topic create t --if-not-exists", "")
		n.run(0, fmt.Sprint("topic create new", i), "")
		if out := n.run(0, pruneLine, settings+retention(9000-i), "undelete can undo for 1h", "deletes older records in 1h,"); strings.Contains(out, "irreversible") {
			t.Errorf("the trash keeps everything:\n%s", out)
		}
		n.run(0, fmt.Sprint("topic purge new", i), "")
	}
	n.run(0, pruneLine, off+retention(5), "the change to t is irreversible")
	n.run(0, pruneLine, "topics: {}"+end, "t becomes unreadable", "the change to t is irreversible")
}

func TestTruncatedFileIsReported(t *testing.T) {
	n := start(t)
	const acl = "acls:\n  - principal: u\n    allow: read\n    topic: t\n"
	n.run(0, "cluster apply --dry-run", acl, "warning", "may be too wide")
	n.run(1, "cluster diff", acl, "warning", "may be too wide", "differs")
	n.run(2, pruneLine+" --file other.yaml", acl+end, "--prune takes one --file")
	n.run(0, applyLine, acl+"    host: 10.0.0.1", "warning", "may be too wide", "applied")
	n.run(0, applyLine, acl+"    host: 10.0.0.12\n")
	n.run(0, "topic create t --partitions 12", "")
	exported := n.export()
	for i := 1; i < strings.LastIndex(exported, "true"); i++ {
		if _, err := parse(strings.NewReader(exported[:i])); err == nil {
			t.Fatalf("accepted:\n%s", exported[:i])
		}
	}
	n.run(0, applyLine, acl+end, "from *")
}

func TestURIIsAUser(t *testing.T) {
	n := start(t)
	const file = "acls:\n- {principal: 'spiffe://prod/app', deny: write, topic: t}"
	n.run(0, applyLine, file+end)
	n.run(0, "acl list", "", "User:spiffe://prod/app")
	n.run(0, "cluster diff", file+"\n- {principal: 'User:spiffe://prod/app', deny: write, topic: t}"+end)
}
