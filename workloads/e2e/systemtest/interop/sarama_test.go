//go:build interop

package interop

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// saramaOwnTests are sarama's functional tests of groups. Left out is
// TestFuncJavaInteropCooperativeRebalance, which needs Docker and Java; the tests
// that are not of groups need five brokers with racks, quotas or transactions.
var saramaOwnTests = []string{
	"TestFuncJoinGroupVersionSelection", "TestFuncConsumerGroupPartitioning", "TestFuncConsumerGroupPartitioningStateful", "TestFuncConsumerGroupExcessConsumers",
	"TestFuncConsumerGroupRebalanceAfterAddingPartitions", "TestFuncConsumerGroupFuzzy", "TestFuncConsumerGroupOffsetDeletion",
	"TestFuncConsumerGroupCooperative",
	"TestFuncConsumerGroupStaticMembership_Basic", "TestFuncConsumerGroupStaticMembership_RejoinAndLeave", "TestFuncConsumerGroupStaticMembership_Fenced",
	"TestFuncOffsetManager",
	"TestFuncAdminDescribeGroups", "TestFuncAdminListConsumerGroups", "TestFuncAdminListConsumerGroupOffsets", "TestFuncAdminListConsumerGroupOffsetsBatch",
	"TestFuncAdminAlterConsumerGroupOffsets", "TestFuncAdminDeleteGroup",
}

// TestSaramaOwnTests runs them against three brokers, not five, and without a
// toxiproxy: these tests have it do nothing but be there.
func TestSaramaOwnTests(t *testing.T) {
	brokers := three(t, "--set", "group.initial.rebalance.delay.ms=0", "--set", "offsets.topic.num.partitions=8")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name, ok := strings.CutPrefix(r.URL.Path, "/proxies/"); ok && r.Method == http.MethodGet {
			json.NewEncoder(w).Encode(map[string]any{"name": name, "enabled": true})
			return
		}
		if strings.HasPrefix(r.URL.Path, "/docker/") {
			brokers.compose(w, r)
			return
		}
		w.WriteHeader(http.StatusNoContent) // a reset of what was never done
	}))
	t.Cleanup(proxy.Close)

	module := strings.TrimSpace(command{dir: "clients", env: []string{"GOWORK=off"}, args: []string{"go", "list", "-m", "-f", "{{.Dir}}", "github.com/IBM/sarama"}}.output(t))
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(module)); err != nil {
		t.Fatal(err)
	}
	setup := filepath.Join(dir, "functional_test.go")
	text, err := os.ReadFile(setup)
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range [][2]string{
		{`for i := 1; i <= 5; i++ {`, `for i := 1; i <= 3; i++ {`},
		{`fmt.Sprintf("127.0.0.1:%d", 29090+i)`, `strings.Split(os.Getenv("BROKERS"), ",")[i-1]`},
	} {
		if strings.Count(string(text), change[0]) != 1 {
			t.Fatalf("%q is not once in sarama's functional_test.go", change[0])
		}
		text = []byte(strings.Replace(string(text), change[0], change[1], 1))
	}
	if err := os.WriteFile(setup, text, 0o600); err != nil {
		t.Fatal(err)
	}
	suite := filepath.Join(dir, "sarama.test")
	command{dir: dir, env: []string{"GOFLAGS=-mod=mod", "GOWORK=off"}, args: []string{"go", "test", "-c", "-tags", "functional", "-o", suite, "."}}.output(t)

	out := command{
		dir: dir, env: []string{"TOXIPROXY_ADDR=" + proxy.URL, "KAFKA_VERSION=4.1.0", "BROKERS=" + brokers.addrs, "PATH=" + dockerPath(t), dockerAddr + "=" + proxy.URL}, most: 10 * time.Minute,
		args: []string{suite, "-test.v", "-test.run", "^(" + strings.Join(saramaOwnTests, "|") + ")$"},
	}.output(t)
	found := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^--- PASS: (\S+)`).FindAllStringSubmatch(out, -1) {
		found[m[1]] = true
	}
	for _, test := range saramaOwnTests {
		if !found[test] {
			t.Errorf("%s did not pass", test)
		}
	}
}
