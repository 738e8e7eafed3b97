package httpproxy_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTopicsAreDescribed(t *testing.T) {
	c := newCluster(t, 1, nil, "auto.create.topics.enable=false")
	c.expect("GET /topics", "", "200 []")
	c.createTopic("t", 2, "retention.ms=123456")
	const second = `{"partition":1,"leader":1,"replicas":[{"broker":1,"leader":true,"in_sync":true}]}`
	c.expect("GET /brokers", "", `200 {"brokers":[1]}`)
	c.expect("GET /topics", "", `200 ["t"]`)
	c.expect("GET /topics/t", "", `"retention.ms":"123456"`)
	c.expect("GET /topics/t/partitions", "", second+"]")
	c.expect("GET /topics/t/partitions/1", "", "200 "+second)
	c.expect("GET /topics/t/partitions/1/offsets", "", `200 {"beginning_offset":0,"end_offset":0}`)
	c.expect("GET /openapi.json", "", `"openapi": "3.1.0"`)
	c.fails("GET /topics/missing", "", 40401)
	c.fails("POST /topics/missing", records(`""`), 40401)
	c.fails("GET /topics/t/partitions/2", "", 40402)
	c.fails("GET /topics/t/partitions/-1/offsets", "", 40402)
	c.fails("GET /v3/clusters", "", 404)
	c.fails("DELETE /topics/t", "", 405)

	metrics := c.text("http://" + c.nodes[0].servers.HTTP + "/metrics")
	for _, want := range []string{`pawl_http_requests_total{code="404",service="proxy"} 5`, `pawl_http_request_duration_seconds_count{service="proxy"} 14`} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestProduceAndRead(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 3)
	json, read := c.in("json"), "/topics/t/partitions/0/records?offset="
	// Kafka's Java client puts the key "1" in partition 0 of 3, and "2" in partition 2.
	c.produce("/topics/t", `{"records":[{"key":"MQ==","value":"/wA="},{"key":"Mg=="},{"value":"","partition":0}]}`, "0@0 2@0 0@1")
	json.produce("/topics/t/partitions/0", records(`{ "a": [1e400, "<b>"] }`, `null`), "0@2 0@3")
	c.expectValues(read+"0", `"/wA=" "" "eyJhIjpbMWU0MDAsIjxiPiJdfQ==" null`)
	json.expect("GET "+read+"0", "", `200 [{"topic":"t","key":1,"value":{"undecoded_base64":"/wA="},"value_error":"not JSON: not UTF-8","partition":0,"offset":0},`)
	json.expectValues(read+"2", `{"a":[1e400,"<b>"]} null`)
	json.expectValues(read+"2&max_bytes=1", `{"a":[1e400,"<b>"]}`)
	json.expectValues(read+"4&timeout=0", "")
	c.expect("GET /topics/t/partitions/0/offsets", "", `200 {"beginning_offset":0,"end_offset":4}`)
	c.fails("GET "+read+"99", "", 40002)
	for _, query := range []string{"-1", "x", "0&timeout=-1", "0&max_bytes=0", "0&isolation_level=x"} {
		c.fails("GET "+read+query, "", 400)
	}
	c.fails("GET /topics/t/partitions/0/records", "", 400)
	c.in("xml").fails("GET "+read+"0", "", 406)

	// A waiting read gets the next record.
	go c.client.Produce(t.Context(), &kgo.Record{Topic: "t", Value: []byte("5")}, nil)
	json.expectValues(read+"4&timeout=30000", "5")

	// The caller's pooled client knows the topic by its old id.
	_, err := c.admin.DeleteTopic(t.Context(), "t")
	check(t, err)
	c.createTopic("t", 1)
	json.produce("/topics/t", records("1", "2"), "0@0 0@1")
	json.produce("/topics/t", records("3"), "0@2")
	_, err = c.admin.UpdatePartitions(t.Context(), 2, "t")
	check(t, err)
	json.produce("/topics/t/partitions/1", records("4"), "1@0")
	json.produce("/topics/created", records("1"), "0@0")
	json.fails("POST /topics/in%20valid", records("1"), 40002)
}

func TestInvalidProduceRequests(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 1)
	for body, code := range map[string]int{
		``: 400, `{"records":[`: 400, records(`""`) + "x": 400, strings.Repeat("[", 100_000): 400,
		`[]`: 42206, `{}`: 42206, `{"records":[]}`: 42206, `{"records":{"a":1}}`: 42206, `{"record":[{}]}`: 42206,
		`{"records":[{}],"value_schema_id":1}`:                  42206,
		`{"records":[` + strings.Repeat("{},", 10_000) + `{}]}`: 413,
	} {
		c.fails("POST /topics/t", body, code)
	}
	c.fails("POST /topics/t/partitions/1", records(`""`), 40402)
	c.in("xml").fails("POST /topics/t", records(`""`), 415)
	c.in("avro").fails("POST /topics/t", records(`1`), 42202)
	c.in("avro").fails("POST /topics/t", `{"value_schema":"\"int\"","records":[{"key":1}]}`, 42201)

	// The length of this body is not declared.
	resp, err := c.http.Post(c.url+"/topics/t", "application/json", io.MultiReader(strings.NewReader(strings.Repeat(" ", 8<<20+1))))
	check(t, err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("a large body: status %d", resp.StatusCode)
	}
	c.expect("GET /topics/t/partitions/0/offsets", "", `"end_offset":0`)
}

func TestMalformedRecordFailsAlone(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 2)
	c.produce("/topics/t/partitions/0", `{"records":[{"value":"QQ=="},{"value":"?"},{"key":{}},7,null,{"headers":[]},{"partition":-1},{"partition":1},{"value":"Qg=="}]}`,
		"0@0 42203 42203 42206 42206 42206 42206 42206 0@1")
	c.produce("/topics/t", `{"records":[{"partition":2},{"partition":1}]}`, "40402 1@0")

	// The broker rejects the batches of records without a key. The others keep their order.
	c.createTopic("compacted", 1, "cleanup.policy=compact", "max.message.bytes=1000")
	var elements, results, values []string
	for i := range 100 {
		switch i {
		case 3, 4, 60:
			elements, results = append(elements, `{"value":0}`), append(results, "40002")
		case 30:
			elements, results = append(elements, `{"key":0,"value":"`+strings.Repeat("x", 1000)+`"}`), append(results, "40002")
		default:
			elements, results = append(elements, fmt.Sprintf(`{"key":%d,"value":%[1]d}`, i)), append(results, fmt.Sprint("0@", len(values)))
			values = append(values, fmt.Sprint(i))
		}
	}
	c.in("json").produce("/topics/compacted", `{"records":[`+strings.Join(elements, ",")+`]}`, strings.Join(results, " "))
	c.in("json").expectValues("/topics/compacted/partitions/0/records?offset=0", strings.Join(values, " "))
}

func TestReadIsBoundedAndIsolated(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 1)
	producer := c.newClient(kgo.TransactionalID("id"))
	for i, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		check(t, producer.BeginTransaction())
		check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Append(nil, i)}).FirstErr())
		check(t, producer.EndTransaction(t.Context(), commit))
	}
	c.in("json").expectValues("/topics/t/partitions/0/records?offset=0&isolation_level=read_uncommitted", "0 1")
	c.in("json").expectValues("/topics/t/partitions/0/records?offset=0&timeout=30000", "1")
	instance := c.newInstance("g", true)
	instance.expect("POST /assignments", partitionZero, "204")
	instance.expectValues("/records", "1")

	// These records compress to a small part of one Fetch response.
	c.createTopic("large", 1)
	producer = c.newClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	for range 20 {
		check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "large", Value: slices.Repeat([]byte("x"), 700_000)}).FirstErr())
	}
	for query, want := range map[string]int{"": 1, "&max_bytes=999999999999": 8} {
		if got := len(c.values("/topics/large/partitions/0/records?offset=0" + query)); got != want {
			t.Errorf("%q: %d records, want %d", query, got, want)
		}
	}
}
