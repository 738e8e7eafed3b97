package httpproxy_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

const partitionZero = `{"partitions":[{"topic":"t","partition":0}]}`

func offset(n int) string {
	return fmt.Sprintf(`{"offsets":[{"topic":"t","partition":0,"offset":%d}]}`, n)
}

func (c *cluster) expectCommitted(group string, want int64) {
	c.t.Helper()
	if got := c.committed(group, "t"); got != want {
		c.t.Fatalf("group %s has committed %d, want %d", group, got, want)
	}
}

func TestOnlyDeliveredRecordsAreCommitted(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 1)
	c.in("json").produce("/topics/t", records("0", "1", "2", "3"), "0@0 0@1 0@2 0@3")

	manual := c.newInstance("manual", false)
	manual.expect("POST /subscription", `{"topics":["t"]}`, "204")
	manual.expect("GET /subscription", "", `200 {"topics":["t"]}`)
	manual.expectValues("/records?max_bytes=1", "0")
	manual.expect("HEAD /records", "", "405")
	manual.expectValues("/records?max_bytes=1", "1")
	c.expectCommitted("manual", -1)
	manual.expect("POST /offsets", "", "200")
	c.expectCommitted("manual", 2)
	manual.expectValues("/records", "2 3")
	manual.expect("DELETE ", "", "204")
	manual.fails("GET /records", "", 40403)
	c.expectCommitted("manual", 2)

	auto := c.newInstance("manual", true)
	auto.expect("POST /subscription", `{"topic_pattern":"t|u"}`, "204")
	auto.expectValues("/records?max_bytes=1", "2")
	auto.expect("DELETE ", "", "204")
	c.expectCommitted("manual", 3)

	auto = c.newInstance("auto", true)
	auto.expect("POST /assignments", partitionZero, "204")
	auto.expectValues("/records?max_bytes=1", "0")
	c.expectCommitted("auto", -1)
	auto.expectValues("/records?max_bytes=1", "1")
	c.expectCommitted("auto", 1)

	// This instance collects records and waits for more. Its caller gives up once the previous ones are committed,
	// which shows that the request has started.
	c.expect("POST /consumers/lost", `{"name":"i","format":"json","auto.offset.reset":"earliest","fetch.min.bytes":100000}`, "200")
	lost := c.at("/consumers/lost/instances/i")
	lost.expect("POST /assignments", partitionZero, "204")
	lost.expectValues("/records?max_bytes=1&timeout=30000", "0")
	ctx, cancel := context.WithCancel(t.Context())
	req, err := http.NewRequestWithContext(ctx, "GET", lost.url+"/records?timeout=30000", nil)
	check(t, err)
	go c.http.Do(req)
	await(t, "the fetch", func() bool { return c.committed("lost", "t") == 1 })
	cancel()
	lost.expect("POST /offsets", "{}", "200")
	c.expectCommitted("lost", 1)
	lost.expectValues("/records?timeout=0", "1 2 3")
}

func TestAssignAndSeek(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 2)
	json := c.in("json")
	json.produce("/topics/t/partitions/0", records("0", "1", "2"), "0@0 0@1 0@2")
	i := c.newInstance("g", false)
	i.fails("GET /records", "", 40903)
	i.fails("POST /positions", offset(1), 40903)
	i.fails("POST /assignments", `{"partitions":[{"topic":"t","partition":2}]}`, 40402)
	i.expect("POST /assignments", partitionZero, "204")
	i.expect("GET /assignments", "", "200 "+partitionZero)
	i.fails("POST /subscription", `{"topics":["t"]}`, 40903)
	i.in("binary").fails("GET /records", "", 40601)
	i.expect("POST /positions", offset(1), "204")
	i.in("json").expectValues("/records", "1 2")
	i.expect("POST /positions/beginning", partitionZero, "204")
	i.expectValues("/records?max_bytes=1", "0")
	i.expect("POST /positions/end", "", "204")
	json.produce("/topics/t/partitions/0", records("3"), "0@3")
	i.expectValues("/records", "3")
	i.fails("POST /positions", offset(-1), 42206)

	i.expect("GET /offsets", partitionZero, `200 {"offsets":[]}`)
	i.expect("POST /offsets", `{"offsets":[{"topic":"t","partition":0,"offset":1,"metadata":"m"}]}`, "200")
	i.expect("GET /offsets", partitionZero, `200 {"offsets":[{"topic":"t","partition":0,"offset":2,"metadata":"m"}]}`)

	// auto.offset.reset applies to a position whose records are gone, and to a topic that was created again.
	i.expect("POST /positions", offset(0), "204")
	_, err := c.admin.DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 3}}})
	check(t, err)
	i.expectValues("/records", "3")
	_, err = c.admin.DeleteTopic(t.Context(), "t")
	check(t, err)
	c.createTopic("t", 2)
	json.produce("/topics/t/partitions/0", records("10", "11"), "0@0 0@1")
	i.expectValues("/records", "10 11")

	// The partitions take turns.
	json.produce("/topics/t/partitions/1", records("20", "21"), "1@0 1@1")
	i.expect("POST /assignments", `{"partitions":[{"topic":"t","partition":0},{"topic":"t","partition":1}]}`, "204")
	i.expect("POST /positions/beginning", "", "204")
	if got := slices.Concat(i.values("/records?max_bytes=1"), i.values("/records?max_bytes=1")); !slices.Contains(got, "10") || !slices.Contains(got, "20") {
		t.Errorf("two fetches: %q", got)
	}

	i.expect("DELETE /subscription", "", "204")
	i.expect("POST /subscription", `{"topics":["t"]}`, "204")
	i.fails("POST /assignments", partitionZero, 40903)
	await(t, "the assignment", func() bool { return strings.Contains(i.expect("GET /assignments", "", "200"), "topic") })
	i.expect("POST /positions/end", "", "204")
	c.newInstance("g", false).fails("POST /offsets", offset(0), 40903)
}

func TestInvalidConsumerRequests(t *testing.T) {
	c := newCluster(t, 1, nil)
	for _, body := range []string{`{"format":"xml"}`, `{"auto.offset.reset":"none"}`, `{"auto.commit.enable":1}`, `{"name":".."}`, `{"fetch.min.bytes":"x"}`, `{"max.poll.records":1}`} {
		c.fails("POST /consumers/g", body, 42204)
	}
	c.expect("POST /consumers/a%2Fb", `{"name":"c d"}`, `/consumers/a%2Fb/instances/c%20d"`)
	c.fails("POST /consumers/a%2Fb", `{"name":"c d"}`, 40902)
	i := c.at("/consumers/a%2Fb/instances/c%20d")
	for body, code := range map[string]int{`{}`: 42206, `{"topics":["a b"]}`: 42206, `{"topic_pattern":"a)(b"}`: 42206, `{"topics":["t"],"topic_pattern":"t"}`: 40903, strings.Repeat(" ", 256<<10+1): 413} {
		i.fails("POST /subscription", body, code)
	}
	for range 127 {
		c.expect("POST /consumers/g", "", "200")
	}
	c.fails("POST /consumers/g", "", 42901)
	i.expect("DELETE ", "", "204")
	c.expect("POST /consumers/g", "", "200")
}

func TestInstancesShareAGroup(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 2)
	produce := func(a, b, want string) {
		c.in("json").produce("/topics/t", `{"records":[{"partition":0,"value":`+a+`},{"partition":1,"value":`+b+`}]}`, want)
	}
	first, second := c.newInstance("g", true), c.newInstance("g", true)
	produce("0", "0", "0@0 1@0")
	first.expect("POST /subscription", `{"topics":["t"]}`, "204")
	first.expectValues("/records", "0 0")

	// The rebalance commits what the first instance has delivered.
	second.expect("POST /subscription", `{"topics":["t"]}`, "204")
	await(t, "the rebalance", func() bool { return strings.Contains(second.expect("GET /assignments", "", "200"), "topic") })
	produce("1", "1", "0@1 1@1")
	first.expectValues("/records", "1")
	second.expectValues("/records", "1")

	c.nodes[0].servers.Drain()
	groups, err := c.admin.DescribeGroups(t.Context(), "g")
	check(t, err)
	if members := groups["g"].Members; len(members) != 0 {
		t.Errorf("%d members are left after the proxy has stopped", len(members))
	}
}

func TestLeaderChange(t *testing.T) {
	c := newCluster(t, 3, nil, "offsets.topic.replication.factor=3", "min.insync.replicas=2")
	c.createTopic("t", 3)
	c.expect("GET /brokers", "", `200 {"brokers":[1,2,3]}`)
	i := c.newInstance("g", true)
	i.expect("POST /subscription", `{"topics":["t"]}`, "204")

	// The third node leads one partition, and stops while records are produced and consumed.
	stopped := make(chan struct{})
	var want, got []string
	for round, remaining := 0, 5; remaining > 0; round++ {
		if round == 3 {
			go func() {
				c.nodes[2].stop()
				close(stopped)
			}()
		}
		select {
		case <-stopped:
			remaining--
		default:
		}
		var elements []string
		for partition := range 3 {
			want = append(want, fmt.Sprint(len(want)))
			elements = append(elements, fmt.Sprintf(`{"partition":%d,"value":%d}`, partition, len(want)-1))
		}
		c.in("json").produce("/topics/t", `{"records":[`+strings.Join(elements, ",")+`]}`, fmt.Sprintf("0@%d 1@%[1]d 2@%[1]d", round))
		await(t, "the records", func() bool {
			got = append(got, i.values("/records")...)
			return len(got) >= len(want)
		})
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("consumed %q, want %q", got, want)
	}
	i.expect("DELETE ", "", "204")
	c.admin = kadm.NewClient(c.newClient()) // the first client may still use the stopped node
	c.expectCommitted("g", int64(len(want)/3))
	for partition := range 3 {
		c.in("json").expectValues(fmt.Sprintf("/topics/t/partitions/%d/records?offset=0&max_bytes=1&timeout=30000", partition), fmt.Sprint(partition))
	}
}

func TestUnknownInstanceSettingIsNamed(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.expect("POST /consumers/g", `{"auto_offset_reset":"earliest"}`, `unknown field \"auto_offset_reset\"`)
}
