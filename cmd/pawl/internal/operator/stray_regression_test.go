package operator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestAdviceFreesTheLogsOfMissedDeletions(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --set " + trashSetting + "=0")
		w.must("topic create orders --partitions 1 --replication 3")
		w.pass(2 * time.Second)
		late := w.site.nodes[2]
		w.stopNodes(true, late)
		w.must("topic delete orders")
		const perRequest = 1000
		for round := range metadata.MaxDeleted / perRequest {
			create := &kmsg.CreateTopicsRequest{TimeoutMillis: 10_000}
			remove := &kmsg.DeleteTopicsRequest{TimeoutMillis: 10_000}
			for i := range perRequest {
				name := fmt.Sprint("temporary-", round, "-", i)
				create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
				remove.TopicNames = append(remove.TopicNames, name)
			}
			for _, req := range []kmsg.Request{create, remove} {
				if _, err := w.site.Request(1, req); err != nil {
					w.fail(done, "%v", err)
				}
			}
		}
		w.startNodes(late)
		w.sleep(12 * time.Second)
		hasStray := func() bool {
			return strings.Contains(w.query(w.site, "cluster health").stdout.String(), string(health.StrayLog))
		}
		if j := w.run(pawl(nil, "cluster dirs purge --node %d --dry-run", late.id)); !strings.Contains(j.output(), "would delete 1 stray log") {
			w.fail(announced, "the dry run prints %s", j.output())
		}
		if w.sleep(12 * time.Second); !hasStray() {
			w.fail(announced, "health reports no stray log")
		}
		w.heal()
		if w.sleep(12 * time.Second); hasStray() {
			w.fail(adviceWorks, "the stray log remains")
		}
	})
}
