//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// createQueue gives the share group workers the pending jobs 3 to 9, and a dead letter of job 2. Jobs 0 and 1 are
// deleted, so the copies get other offsets.
func (s *migrationSource) createQueue() {
	ctx := s.t.Context()
	s.must(s.admin.CreateTopic(ctx, 1, 1, nil, "jobs"))
	s.must(s.admin.CreateTopic(ctx, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq.jobs"))
	records := []*kgo.Record{{Topic: "dlq.jobs"}}
	for key, value := range map[string]string{"group": "workers", "topic": "jobs", "partition": "0", "offset": "2"} {
		records[0].Headers = append(records[0].Headers, kgo.RecordHeader{Key: "__dlq.errors." + key, Value: []byte(value)})
	}
	for i := range 10 {
		records = append(records, &kgo.Record{Topic: "jobs", Value: fmt.Append(nil, i), Timestamp: time.Now().Add(time.Duration(i-9) * time.Second)})
	}
	s.must(nil, franz(s.t, s.addr).ProduceSync(ctx, records...).FirstErr())
	var deleted kadm.Offsets
	deleted.AddOffset("jobs", 0, 2, -1)
	s.must(s.admin.DeleteRecords(ctx, deleted))
	for _, line := range []string{"config workers --set errors.deadletterqueue.topic.name=dlq.jobs", "seek workers --share --topic jobs --to 3"} {
		command{args: append([]string{binary, "group", "--brokers", s.addr, "--timeout", "1m"}, strings.Fields(line)...)}.output(s.t)
	}
}

func hasQueueRecords(ctx context.Context, admin *kadm.Client) error {
	ends, err := admin.ListEndOffsets(ctx, "jobs", "dlq.jobs")
	if err == nil && (ends["jobs"][0].Offset < 8 || ends["dlq.jobs"][0].Offset < 1) {
		err = errors.New("the queue has not been copied")
	}
	return err
}

// migrateQueue runs the manual's commands for share groups.
func migrateQueue(t *testing.T, source *migrationSource, target *testcluster.Cluster) {
	page, err := os.ReadFile("../../../../docs/start/mirrormaker.md")
	check(t, err)
	_, section, _ := strings.Cut(string(page), "## Group settings and share groups")
	section, _, _ = strings.Cut(section, "\n## ")
	env := []string{
		"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"), "KAFKA=" + source.addr, "PAWL_BROKERS=" + target.Addrs()[0], "PARTITION=0", "START=3",
	}
	var output string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		output += command{env: env, args: []string{"sh", "-ec", block[1]}}.output(t)
	}
	if !regexp.MustCompile(`(?s)topic\.name +dlq\.jobs.*jobs +0 +3 +10 +7 `).MatchString(output) {
		t.Errorf("the commands do not show Kafka's settings and position:\n%s", output)
	}
	if got := target.MustRun("group", "redrive", "workers"); !strings.Contains(got, "nothing to send") {
		t.Errorf("a copied dead letter was sent back: %s", got)
	}
	if got := target.MustRun("consume", "jobs", "--group", "workers", "--share", "--ack", "reject", "--count", "7"); got != "3\n4\n5\n6\n7\n8\n9\n" {
		t.Errorf("the workers got %q, want jobs 3 to 9", got)
	}
	target.AwaitOutput("lag 7\n", "group", "describe", "workers.redrive")
}
