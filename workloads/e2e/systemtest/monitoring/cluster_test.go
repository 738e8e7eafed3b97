//go:build monitoring

package monitoring

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var metricName = regexp.MustCompile(`\b(pawl|kafka|process)_[a-z]+_\w+|\bpawl_\w+`)

func TestPrometheusScrapesACluster(t *testing.T) {
	c := testcluster.New(t, testcluster.Build(t, "."), 3, "transaction.state.log.num.partitions=3", "pawl.monitor.interval.ms=1000",
		"offsets.retention.minutes=10080") // otherwise no offset has an expiry time
	for _, n := range c.Nodes {
		n.HTTP = testcluster.FreeAddress(t)
	}
	c.Nodes[0].JournalDir = t.TempDir() // so that this node exports every metric
	p := startPrometheus(t, c)
	c.Start()
	c.CreateTopic("orders", 3)
	producer := c.Client(kgo.TransactionalID("tx"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func() { // adds a record and a marker to each partition
		must(t, producer.BeginTransaction())
		for i := range int32(3) {
			must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: i, Timestamp: time.Now().Add(-time.Duration(i+1) * time.Hour)}).FirstErr())
		}
		must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	}
	produce()
	admin, offsets := kadm.NewClient(c.Client()), kadm.Offsets{}
	for i := range int32(3) {
		offsets.AddOffset("orders", i, 0, -1)
	}
	for _, group := range []string{"billing", "<b>\"}\\\n\xff"} {
		testcluster.Await(t, func() error { return admin.CommitAllOffsets(t.Context(), group, offsets) })
	}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "orders"); err == nil {
		t.Fatal("created a topic twice")
	}
	p.await(t, `pawl_request_duration_seconds_count{api="Produce"}`, `sum(up) == 3`)
	produce() // rates need an increase between two scrapes

	t.Log("sums over all nodes count everything once")
	p.await(t,
		`sum(kafka_brokers) == 3`,
		`sum(kafka_topic_partitions{topic="orders"}) == 3`,
		`sum(kafka_topic_partition_in_sync_replica{topic="orders"}) == 9`,
		`sum(kafka_topic_partition_current_offset{topic="orders"}) == 12`,
		`count(kafka_log_log_size{topic="orders"} > 0) == 9`,
		`count(kafka_server_raftmetrics_current_state{current_state="follower"}) == 2`,
		`sum(kafka_consumergroup_lag) == 24`,
		`floor(pawl_consumergroup_lag_seconds{consumergroup="billing"} / 3600) == 3`,
		`sum(pawl_transactions_total{outcome="committed"}) == 2`,
		`absent(ALERTS{severity="critical"})`,
	)
	t.Run("dashboard", func(t *testing.T) { p.await(t, dashboardQueries(t)...) })
	t.Run("compatible names", func(t *testing.T) {
		p.await(t, metricName.FindAllString(readFile(t, "testdata/compatible.txt"), -1)...)
	})
	t.Run("names in the rules and the manual", func(t *testing.T) { checkNames(t, c.Nodes[0]) })

	t.Log("a node fails and returns")
	victim := c.Leader("orders", 0)
	victim.Kill()
	p.await(t,
		`ALERTS{alertname="PawlNodeDown"}`,
		`ALERTS{alertname="PawlUnderReplicated"}`,
		`sum(kafka_brokers) == 2`,
		`pawl_health_problems{kind="under-replicated"} > 0`,
		`pawl_alerts{kind="under-replicated"}`,
		`sum(kafka_cluster_partition_atminisr{topic="orders"}) == 3`,
		`sum(kafka_server_replicamanager_underreplicatedpartitions) == 9`,
		`sum(kafka_server_replicamanager_isrshrinks_total) > 0`,
		`sum(pawl_leader_elections_total) > 0`,
		`sum(kafka_consumergroup_lag) == 24`,
	)
	produce()
	p.await(t, `count(pawl_partition_follower_lag_records{topic="orders"} >= 2) == 3`)
	victim.Start()
	p.await(t,
		`absent(ALERTS{alertname=~"PawlNodeDown|PawlUnderReplicated"})`,
		`sum(kafka_server_replicamanager_isrexpands_total) >= 9`,
		`sum(pawl_follower_lag_records) == 0`,
	)

	t.Log("the quorum is lost")
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	p.await(t, `ALERTS{alertname="PawlNoController"}`, `pawl_lease_expirations_total > 0 and pawl_lease_held == 0`)
}

// dashboardQueries returns the queries of all panels and variables, with "All" selected.
func dashboardQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Panels     []struct{ Targets []struct{ Expr string } }
		Templating struct {
			List []struct{ Name, Type, Query, AllValue string }
		}
	}
	must(t, json.Unmarshal([]byte(readFile(t, docsPath(t, "monitoring/dashboard.json"))), &dashboard))
	values := []string{"$job", "pawl", "$__rate_interval", "10m"}
	labelValues := regexp.MustCompile(`^label_values\((.+), (\w+)\)$`)
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			values = append(values, "$"+v.Name, v.AllValue)
			queries = append(queries, labelValues.ReplaceAllString(v.Query, `$1 unless on ($2) vector(0)`))
		}
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	for i, query := range queries {
		queries[i] = strings.NewReplacer(values...).Replace(query)
	}
	return queries
}

// checkNames checks that the rules use only exported metrics, and that the manual lists
// exactly those.
func checkNames(t *testing.T, n *testcluster.Node) {
	body, err := get("http://" + n.HTTP + "/metrics")
	must(t, err)
	exported := map[string]bool{}
	for _, match := range regexp.MustCompile(`# TYPE (\w+)`).FindAllStringSubmatch(string(body), -1) {
		exported[match[1]] = true
	}
	for _, name := range metricName.FindAllString(readFile(t, docsPath(t, "monitoring/rules.yml")), -1) {
		if !exported[strings.TrimSuffix(name, "_bucket")] {
			t.Errorf("the rules use %s, which is not exported", name)
		}
	}
	// The manual abbreviates a_b and a_c as a_{b,c}.
	documented := map[string]bool{}
	pattern := regexp.MustCompile("`((?:pawl|kafka)_\\w*?)(?:\\{([\\w,]+)\\}(\\w*))?`")
	for _, match := range pattern.FindAllStringSubmatch(readFile(t, docsPath(t, "monitoring/metrics.md")), -1) {
		for choice := range strings.SplitSeq(match[2], ",") {
			name := match[1] + choice + match[3]
			if documented[name] = true; !exported[name] {
				t.Errorf("the manual lists %s, which is not exported", name)
			}
		}
	}
	for name := range exported {
		if !documented[name] && !strings.HasPrefix(name, "go_") && !strings.HasPrefix(name, "process_") {
			t.Errorf("the manual lacks %s", name)
		}
	}
}
