package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/commands"
	"github.com/pawlbroker/pawl/internal/sys/ports"
)

const fewObjects, manyObjects = 10, 1000

// problemBytes leaves a health report room for the problems of a slow or nearly full machine.
const problemBytes = 20

// commandCosts has what each further object may add to a command's traffic. The commands run in this order, against a node
// of meteredNode.populate. A word that begins with @ names a file of writeClusterFiles.
var commandCosts = []struct {
	line      string
	perObject traffic
}{
	{"topic list --wide", traffic{bytes: 180}},
	{"topic list --deleted", traffic{}},
	{"topic describe t0 --wide", traffic{}},
	{"topic describe wide --wide", traffic{bytes: 170}},
	{"topic config t0", traffic{}},
	{"group list", traffic{bytes: 25}},
	{"group list --wide", traffic{bytes: 750}},
	{"group describe g0", traffic{}},
	{"group describe wide", traffic{bytes: 220}},
	{"group config g0", traffic{}},
	{"group seek wide --topic wide --to end", traffic{bytes: 170}},
	{"txn list", traffic{bytes: 25}},
	{"txn describe x0", traffic{}},
	{"txn find-hanging", traffic{bytes: 270}},
	{"acl list", traffic{bytes: 30}},
	{"quota list", traffic{bytes: 50}},
	{"user list", traffic{bytes: 20}},
	{"schema list", traffic{bytes: 170}},
	{"schema describe s0", traffic{}},
	{"cluster info", traffic{bytes: 120}},
	{"cluster nodes", traffic{bytes: 120}},
	{"cluster health", traffic{bytes: problemBytes}},
	{"cluster config", traffic{}},
	{"cluster leaders", traffic{bytes: 125}},
	{"cluster moves", traffic{bytes: 125}},
	{"cluster dirs --replicas", traffic{bytes: 60}},
	{"cluster clients", traffic{}},
	{"cluster alerts", traffic{bytes: problemBytes}},
	{"cluster alerts rules", traffic{bytes: problemBytes}},
	{"cluster scenario", traffic{bytes: 1800}},
	{"cluster rebalance --dry-run", traffic{}},
	{"cluster export", traffic{bytes: 1900}},
	{"link list", traffic{}},
	{"cluster diff --file @present", traffic{bytes: 1900}},
	{"cluster apply --yes --file @present", traffic{bytes: 1900}},
	{"cluster apply --yes --file @more-acls", traffic{bytes: 120}},
	{"cluster apply --yes --file @present --prune --principal User:ANONYMOUS", traffic{bytes: 3900}},
	{"cluster apply --yes --file @more-topics", traffic{requests: 2, bytes: 5300}}, // each topic is validated and created by itself
}

func TestCostsOfCommands(t *testing.T) {
	if testing.Short() {
		t.Skip("it creates thousands of objects")
	}
	t.Parallel()
	measure := func(objects int) (costs []traffic) {
		n := startMeteredNode(t)
		n.populate(objects)
		n.writeClusterFiles(objects)
		for _, c := range commandCosts {
			n.take()
			code, out := n.run(c.line)
			isVerdict := c.line == "cluster health" && code == cli.ExitFailure // on the machine too
			if code != cli.ExitOK && !isVerdict {
				t.Fatalf("pawl %s: exit %d: %.2000s", c.line, code, out)
			}
			var total traffic
			for key, used := range n.take() {
				if key != kmsg.ApiVersions { // a command probes a slow broker with these
					total = total.plus(used)
				}
			}
			if total.requests == 0 {
				t.Fatalf("pawl %s has bypassed the meter: %.2000s", c.line, out)
			}
			costs = append(costs, total)
		}
		return costs
	}
	few, many := measure(fewObjects), measure(manyObjects)
	slack := traffic{requests: 12, bytes: 4000} // for requests that are split, or repeated while the node is slow
	for i, c := range commandCosts {
		t.Logf("%-45.45s %5d and %5d requests, %7d and %8d bytes", c.line, few[i].requests, many[i].requests, few[i].bytes, many[i].bytes)
		const added = manyObjects - fewObjects
		most := few[i].plus(slack).plus(traffic{c.perObject.requests * added, c.perObject.bytes * added})
		if many[i].requests > most.requests || many[i].bytes > most.bytes {
			t.Errorf("pawl %s costs %+v with %d objects, want at most %+v", c.line, many[i], manyObjects, most)
		}
	}
}

func TestEveryListingHasACost(t *testing.T) {
	const needNoCluster = "backup list, profile list"
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), "pawl ")
		covered := strings.Contains(needNoCluster, path)
		for _, c := range commandCosts {
			covered = covered || strings.HasPrefix(c.line, path)
		}
		if slices.Contains([]string{"list", "describe", "apply", "diff", "export"}, cmd.Name()) && !covered {
			t.Errorf("commandCosts lacks pawl %s", path)
		}
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	visit(commands.Root(cli.New(nil, io.Discard, io.Discard, os.Getenv)))
}

func TestCostsOfALink(t *testing.T) {
	t.Parallel()
	const objects = 300
	source, dest := startMeteredNode(t), startMeteredNode(t)
	source.addTopicsAndGroups(objects)
	dest.ok("link create old --skip schemas --from " + source.brokers)
	dest.await("link status old", func(out string) bool { return strings.Contains(out, "active, lag 0") })

	// A pause of the machine may cause a full fetch, so one quiet period suffices.
	const maxFetchBytes = 400
	var fetches traffic
	for fetches.requests == 0 || fetches.bytes/fetches.requests > maxFetchBytes {
		source.take()
		source.must(source.client.ProduceSync(source.ctx, &kgo.Record{Topic: "wide"}).FirstErr())
		for fetches = (traffic{}); fetches.requests < 2; fetches = fetches.plus(source.take()[kmsg.Fetch]) {
			if franz.Sleep(source.ctx, pollInterval) != nil {
				t.Fatalf("beside %d idle partitions, no fetches have stayed within %d bytes", 2*objects, maxFetchBytes)
			}
		}
	}

	source.ok("group seek wide --topic wide --to end") // a group with a backlog delays the promotion
	source.take()
	dest.ok("link promote old")
	// Each round reads all offsets once, or twice if it is the last. A slow machine has time for more rounds.
	used := source.take()
	readings := used[kmsg.ListGroups].requests
	if most := readings * objects * 200; used[kmsg.OffsetFetch].bytes > most {
		t.Errorf("the promotion has read the offsets with %+v, want at most %d bytes", used[kmsg.OffsetFetch], most)
	}
}

func TestGroupListSaysWhyALagIsUnknown(t *testing.T) {
	t.Parallel()
	n := startMeteredNode(t)
	n.addTopicsAndGroups(1)
	n.withhold(kmsg.ListOffsets)
	out := n.ok("group list --json")
	for _, want := range []string{`"lag":null`, "--wide waits longer"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %s: %s", want, out)
		}
	}
}

// meteredNode is a node whose clients all pass its meter.
type meteredNode struct {
	*meter
	t      *testing.T
	ctx    context.Context
	dir    string
	client *kgo.Client
}

func startMeteredNode(t *testing.T) *meteredNode {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	broker, registry := ports.Address(ports.ForTest(t)), ports.Address(ports.ForTest(t))
	n := &meteredNode{meter: startMeter(t, broker, registry), t: t, ctx: ctx, dir: t.TempDir()}
	cmd := program(ctx, t, "serve", "--data-dir", t.TempDir(), "--listen", broker, "--advertise", n.brokers, "--http", "")
	for _, setting := range []string{
		"pawl.registry.listen=" + registry, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
	} {
		cmd.Args = append(cmd.Args, "--set", setting)
	}
	var log output
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	n.must(err)
	n.must(cmd.Start())
	killAtCleanup(t, cmd)
	if text, err := bufio.NewReader(out).ReadString('\n'); text != "ready\n" {
		t.Fatalf("the node says %q: %v\n%s", text, err, log.text())
	}
	n.client, err = kgo.NewClient(kgo.SeedBrokers(n.brokers), kgo.RequestTimeoutOverhead(limit), kgo.RetryTimeout(limit), kgo.RequestRetries(1000),
		kgo.RetryBackoffFn(func(int) time.Duration { return pollInterval }), kgo.DisableClientMetrics(), kgo.MetadataMaxAge(time.Hour))
	n.must(err)
	t.Cleanup(n.client.Close)
	return n
}

func (n *meteredNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// run runs a command in the test's process, and returns all its output.
func (n *meteredNode) run(line string) (code int, text string) {
	env := map[string]string{"PAWL_BROKERS": n.brokers, "PAWL_REGISTRY": n.registry, "PAWL_PROFILE": "none"}
	var out output
	app := cli.New(strings.NewReader(""), &out, &out, func(key string) string { return env[key] })
	args := append(strings.Fields(line), "--timeout", "2m")
	for i, arg := range args {
		if name, ok := strings.CutPrefix(arg, "@"); ok {
			args[i] = filepath.Join(n.dir, name)
		}
	}
	return app.Execute(n.ctx, commands.Root(app), args), out.text()
}

func (n *meteredNode) ok(line string) string {
	n.t.Helper()
	code, out := n.run(line)
	if code != cli.ExitOK {
		n.t.Fatalf("pawl %s: exit %d: %.2000s", line, code, out)
	}
	return out
}

func (n *meteredNode) await(line string, done func(out string) bool) {
	n.t.Helper()
	for _, out := n.run(line); !done(out); _, out = n.run(line) {
		if franz.Sleep(n.ctx, pollInterval) != nil {
			n.t.Fatalf("pawl %s: %.2000s", line, out)
		}
	}
}

func (n *meteredNode) each(objects int, create func(i int) error) {
	n.t.Helper()
	n.must(kclient.ForEach(franz.NewRuntime(n.ctx), objects, kclient.MaxInFlight, create))
}

// addTopicsAndGroups adds the topics t0, t1 and so on, each with a group g0, g1 and so on. The topic and the group "wide"
// have a partition for each of those.
func (n *meteredNode) addTopicsAndGroups(objects int) {
	admin := kadm.NewClient(n.client)
	var topics []string
	wide := kadm.Offsets{}
	for i := range objects {
		topics = append(topics, fmt.Sprint("t", i))
		wide.AddOffset("wide", int32(i), 0, -1)
	}
	created, err := admin.CreateTopics(n.ctx, 1, 1, nil, topics...)
	n.must(err)
	n.must(created.Error())
	_, err = admin.CreateTopic(n.ctx, int32(objects), 1, nil, "wide")
	n.must(err)
	n.must(admin.CommitAllOffsets(n.ctx, "wide", wide))
	n.each(objects, func(i int) error {
		offsets := kadm.Offsets{}
		offsets.AddOffset(topics[i], 0, 0, -1)
		return admin.CommitAllOffsets(n.ctx, fmt.Sprint("g", i), offsets)
	})
}

// populate adds that many topics, groups, transactional ids, subjects, users, quotas and ACLs.
func (n *meteredNode) populate(objects int) {
	n.addTopicsAndGroups(objects)
	n.each(objects, func(i int) error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = new(fmt.Sprint("x", i)), 60_000
		resp, err := req.RequestWith(n.ctx, n.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	n.each(objects, func(i int) error {
		resp, err := http.Post(fmt.Sprint(n.registry, "/subjects/s", i, "/versions"), "application/json", strings.NewReader(`{"schema":"\"int\""}`))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
			return fmt.Errorf("register a schema: %s", body)
		}
		return nil
	})

	var users []kadm.UpsertSCRAM
	var quotas []kadm.AlterClientQuotaEntry
	for i := range objects {
		name := fmt.Sprint("u", i)
		users = append(users, kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Salt: []byte(name), SaltedPassword: make([]byte, 32)})
		quotas = append(quotas, kadm.AlterClientQuotaEntry{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &name}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}},
		})
	}
	admin := kadm.NewClient(n.client)
	_, err := admin.AlterUserSCRAMs(n.ctx, nil, users)
	n.must(err)
	_, err = admin.AlterClientQuotas(n.ctx, quotas)
	n.must(err)
	n.write("acls", aclsFile(objects, "read"))
	n.ok("cluster apply --yes --file @acls")
	for _, line := range []string{"topic list", "group list", "txn list", "schema list", "user list", "quota list", "acl list"} {
		if rows := strings.Count(n.ok(line), "\n"); rows <= objects {
			n.t.Fatalf("pawl %s prints %d lines for %d objects", line, rows, objects)
		}
	}
}

func aclsFile(objects int, operation string) string {
	var file strings.Builder
	for i := range objects {
		fmt.Fprintf(&file, "  - {principal: u%d, allow: %s, topic: t%[1]d}\n", i, operation)
	}
	return "acls:\n" + file.String()
}

func (n *meteredNode) writeClusterFiles(objects int) {
	n.write("present", n.ok("cluster export"))
	n.write("more-acls", aclsFile(objects, "write"))
	var topics strings.Builder
	for i := range objects {
		fmt.Fprintf(&topics, "  new%d: {partitions: 1}\n", i)
	}
	n.write("more-topics", "topics:\n"+topics.String())
}

func (n *meteredNode) write(name, text string) {
	n.must(os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o600))
}
