//go:build soak

package soak

// This file has the clients whose valid records and schemas take as much of a node's memory as they can.

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/testutil/rudehttp"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// format describes a list of small objects, {"items":[{"a":1},…]}, in one schema format.
type format struct {
	name, schemaType, schema string
	payload                  func(sizeBytes int) []byte
	// A large schema is wideSchema around numbered copies of wideField, with fieldSeparator between them.
	wideSchema, wideField, fieldSeparator string
}

var formats = []format{{
	name: "jsonschema", schemaType: "JSON",
	schema:     `{"type":"object","properties":{"items":{"type":"array","items":{"type":"object","properties":{"a":{"type":"integer"}}}}}}`,
	payload:    jsonItems,
	wideSchema: `{"type":"object","properties":{%s}}`, wideField: `"f%d":{"type":"integer"}`, fieldSeparator: ",",
}, {
	name: "avro", schemaType: "AVRO",
	schema: `{"type":"record","name":"List","fields":[{"name":"items","type":{"type":"array","items":
		{"type":"record","name":"Item","fields":[{"name":"a","type":"int"}]}}}]}`,
	payload: func(n int) []byte {
		return slices.Concat(binary.AppendVarint(nil, int64(n)), bytes.Repeat([]byte{2}, n), []byte{0})
	},
	wideSchema: `{"type":"record","name":"Wide","fields":[%s]}`, wideField: `{"name":"f%d","type":"int"}`, fieldSeparator: ",",
}, {
	name: "protobuf", schemaType: "PROTOBUF",
	schema:     `syntax = "proto3"; message List { repeated Item items = 1; } message Item { int32 a = 1; }`,
	payload:    func(n int) []byte { return append([]byte{0}, bytes.Repeat([]byte{0x0a, 2, 0x08, 1}, n/4)...) },
	wideSchema: `syntax = "proto3"; message Wide { %s }`, wideField: "int32 f%d = 2%05[1]d;", fieldSeparator: "\n",
}}

func jsonItems(sizeBytes int) []byte {
	return []byte(`{"items":[` + strings.Repeat(`{"a":1},`, sizeBytes/8) + `{"a":1}]}`)
}

func (f format) submission(schema string) string {
	return fmt.Sprintf(`{"schemaType":%q,"schema":%q}`, f.schemaType, schema)
}

// Each client cycles through three sizes: one that must pass, one near the memory budget, and one near the size limit.
var (
	recordBytes  = [3]int{100_000, 1_000_000, 16_000_000}
	bodyBytes    = [3]int{100_000, 1_500_000, 7_000_000}
	schemaFields = [3]int{500, 5000, 30_000}
)

// hungryClients creates a validated topic for a format, and returns its clients at all nodes.
func hungryClients(t *testing.T, c *testcluster.Cluster, nodes []map[rudehttp.Port]string, f format, host byte) (clients []client) {
	h := hungryHTTP{&http.Transport{DialContext: rudehttp.Dialer(host).DialContext, DisableKeepAlives: true}, f.name}
	var registered struct{ ID uint32 }
	testcluster.Await(t, func() error {
		_, body, err := h.call(t.Context(), nodes[0][rudehttp.Registry]+"/subjects/"+f.name+"-value/versions", f.submission(f.schema))
		if json.Unmarshal(body, &registered) != nil || registered.ID == 0 {
			return fmt.Errorf("register %s: %s, error %v", f.name, body, err)
		}
		return nil
	})
	newProducer := func(partition int) func(context.Context, int) error {
		kafka := c.Client(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(32*mib))
		return func(ctx context.Context, size int) error {
			value := append(binary.BigEndian.AppendUint32([]byte{0}, registered.ID), f.payload(recordBytes[size])...)
			return kafka.ProduceSync(ctx, &kgo.Record{Topic: f.name, Partition: int32(partition), Value: value}).FirstErr()
		}
	}
	// The readers' records are stored before validation could reject them. Their offsets are their indexes in recordBytes.
	c.CreateTopic(f.name, len(nodes))
	store := newProducer(0)
	for size := range recordBytes {
		if err := store(t.Context(), size); err != nil {
			t.Fatal(err)
		}
	}
	c.MustRun("topic", "config", f.name, "--set", "confluent.value.schema.validation=true")

	add := func(name string, round func(ctx context.Context, size int) (string, error)) {
		rounds := len(clients) // so that the clients start with different sizes
		clients = append(clients, client{f.name + ", " + name, func(ctx context.Context) (string, error) {
			rounds++
			return round(ctx, rounds%len(recordBytes))
		}})
	}
	for i, addrs := range nodes {
		produce := newProducer(i)
		add("Kafka produce", func(ctx context.Context, size int) (string, error) {
			err := produce(ctx, size)
			if size > 0 && errors.Is(err, kerr.InvalidRecord) {
				return rejected, nil
			}
			return completed, err
		})
		proxy := addrs[rudehttp.Proxy] + "/topics/" + f.name
		add("proxy produce", func(ctx context.Context, size int) (string, error) {
			body := fmt.Sprintf(`{"value_schema_id":%d,"records":[{"value":%s}]}`, registered.ID, jsonItems(bodyBytes[size]))
			return h.outcome(ctx, proxy, body, `"error":null`)
		})
		add("proxy read", func(ctx context.Context, size int) (string, error) {
			return h.outcome(ctx, fmt.Sprintf("%s/partitions/0/records?offset=%d", proxy, size), "", `"value":{"items"`)
		})
		add("console read", func(ctx context.Context, size int) (string, error) {
			return h.outcome(ctx, fmt.Sprintf("%s/api/v1/topics/%s/records/0/%d", addrs[rudehttp.Admin], f.name, size), "", `"json":`)
		})
		add("large schemas", func(ctx context.Context, size int) (string, error) {
			fields := make([]string, schemaFields[size])
			for i := range fields {
				fields[i] = fmt.Sprintf(f.wideField, i)
			}
			body := f.submission(fmt.Sprintf(f.wideSchema, strings.Join(fields, f.fieldSeparator)))
			path := fmt.Sprintf("/subjects/%s-wide%d/versions", f.name, size)
			if outcome, err := h.outcome(ctx, addrs[rudehttp.Registry]+path, body, `"id":`); outcome != completed {
				return outcome, err
			}
			return h.outcome(ctx, addrs[rudehttp.Registry]+"/compatibility"+path+"/1", body, `"is_compatible":true`)
		})
	}
	return clients
}

type hungryHTTP struct {
	transport *http.Transport
	format    string
}

// call sends a GET, or a POST if there is a body.
func (h hungryHTTP) call(ctx context.Context, url, body string) (status int, response []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	if body != "" {
		req.Method = http.MethodPost
	}
	mediaType := []string{"application/vnd.kafka." + h.format + ".v2+json"}
	req.Header = http.Header{"Content-Type": mediaType, "Accept": mediaType}
	resp, err := h.transport.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	response, err = io.ReadAll(resp.Body)
	return resp.StatusCode, response, err
}

// outcome classifies the response to a call, which contains success if the node has done all the work.
func (h hungryHTTP) outcome(ctx context.Context, url, body, success string) (string, error) {
	status, response, err := h.call(ctx, url, body)
	switch {
	// A busy node responds without reading a large body, which can fail the client's write.
	case err != nil || status >= 500 || bytes.Contains(response, []byte(`"error_code":5`)):
		return retriable, nil
	case status == http.StatusOK && bytes.Contains(response, []byte(success)):
		return completed, nil
	case status == http.StatusOK || status == http.StatusRequestEntityTooLarge || status == http.StatusUnprocessableEntity:
		return rejected, nil
	}
	return "", fmt.Errorf("%s: status %d: %.300s", url, status, response)
}
