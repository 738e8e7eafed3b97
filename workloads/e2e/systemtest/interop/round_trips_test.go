//go:build interop

package interop

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/protobuf"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var schemasSeed = flag.Uint64("schemas.seed", 1, "seed of the generated schemas")

// roundTrips is a node with the registry and the proxy, and what has been written to it.
type roundTrips struct {
	*registryCluster
	proxy   string
	written map[string][]sample // by topic, in the order of their offsets
}

// TestSerializerRoundTrips writes values of generated schemas to validated topics with Confluent's Python and JavaScript
// serializers, pawl produce and the proxy, and reads them with each.
func TestSerializerRoundTrips(t *testing.T) {
	registry, proxy := testcluster.FreeAddress(t), testcluster.FreeAddress(t)
	c := testcluster.New(t, binary, 1, "pawl.registry.listen="+registry, "pawl.proxy.listen="+proxy)
	c.Start()
	r := roundTrips{&registryCluster{Cluster: c, t: t, urls: []string{"http://" + registry}}, "http://" + proxy, map[string][]sample{}}
	python := command{
		env: installPythonPackages(t, "confluent-kafka[avro,protobuf]==2.16.2"), args: []string{"python3", "testdata/samples.py", r.urls[0]},
	}
	javascript := command{
		env: installNodeModule(t, "@confluentinc/schemaregistry@1.10.1"), args: []string{"node", "testdata/samples.mjs", r.urls[0]},
	}

	samples := r.generate(&schemaGenerator{Rand: rand.New(rand.NewPCG(*schemasSeed, 0))})
	// Python and pawl count map entries in the message indexes, and JavaScript skips them.
	counted := slices.Concat(r.writeWithPawl(samples), r.writeWith(python, samples))
	skipped := r.writeWith(javascript, samples)
	for topic := range r.written {
		r.readWithPawl(topic)
	}
	undisputed := func(samples []sample) []sample {
		return slices.DeleteFunc(slices.Clone(samples), func(s sample) bool { return s.followsMap })
	}
	r.run(python, slices.Concat(counted, undisputed(skipped)))
	r.run(javascript, slices.Concat(skipped, undisputed(counted)))
	t.Logf("%d schemas and %d values, of which %d follow a map", len(r.written), len(samples), len(samples)-len(undisputed(samples)))
	c.StopAndCheck()
}

// generate creates a validated topic for each of its schemas.
func (r roundTrips) generate(g *schemaGenerator) (samples []sample) {
	register := func(topic string, format schema.Format, text string) {
		r.call("POST", r.urls[0]+"/subjects/"+topic+"-value/versions", "application/json", map[string]any{"schemaType": format, "schema": text})
		r.CreateTopic(topic, 1, "confluent.value.schema.validation=true")
	}
	for i := range 2 * avroKinds {
		topic := fmt.Sprint("avro-", i)
		text, value := g.avro(i % avroKinds)
		register(topic, schema.Avro, text)
		samples = append(samples, sample{Topic: topic, Schema: text, Value: []byte(value)})
	}
	for i := range 9 {
		topic, mapsLast := fmt.Sprint("protobuf-", i), i%3 == 0
		r.call("PUT", r.urls[0]+"/config/"+topic+"-value", "application/json", map[string]any{"explicitMapEntries": i%3 == 1})
		first, firstSamples := g.message("shop", 1, mapsLast)
		second, secondSamples := g.message("shop", 2, mapsLast)
		text := `syntax = "proto3"; package shop; ` + first + second
		register(topic, schema.Protobuf, text)
		parsed, err := protobuf.Parse(schema.Source{Text: text})
		check(r.t, err)
		for _, s := range slices.Concat(firstSamples, secondSamples) {
			s.Topic, s.Schema = topic, parsed.(*protobuf.Schema).Serialized()
			samples = append(samples, s)
		}
	}
	return samples
}

// writeWithPawl writes each sample with pawl produce. The proxy, which cannot select a message type, also writes each
// topic's first.
func (r roundTrips) writeWithPawl(samples []sample) (written []sample) {
	for _, s := range samples {
		if r.written[s.Topic] == nil {
			body := map[string]any{"value_schema": s.Schema, "records": []any{map[string]any{"value": s.Value}}}
			r.call("POST", r.proxy+"/topics/"+s.Topic, proxyMediaType(s.Topic), body)
			r.written[s.Topic] = []sample{s}
		}
		r.pawl(string(s.Value), "produce", s.Topic, "--encode", "--value-message="+s.Message)
		r.written[s.Topic] = append(r.written[s.Topic], s)
	}
	for topic, samples := range r.written {
		for i, value := range testcluster.Values(r.Read(topic)...) {
			samples[i].Record = []byte(value)
		}
		written = append(written, samples...)
	}
	return written
}

func (r roundTrips) writeWith(client command, samples []sample) (written []sample) {
	producer := r.Client()
	lines := strings.Fields(r.run(client, samples))
	for i, s := range samples {
		var err error
		s.Record, err = base64.StdEncoding.DecodeString(lines[i])
		check(r.t, err)
		if err := producer.ProduceSync(r.t.Context(), &kgo.Record{Topic: s.Topic, Value: s.Record}).FirstErr(); err != nil {
			r.t.Errorf("%s: %s wrote %s as %x: %v", s.Topic, client.args[0], s.Value, s.Record, err)
			continue
		}
		written, r.written[s.Topic] = append(written, s), append(r.written[s.Topic], s)
	}
	return written
}

func (r roundTrips) readWithPawl(topic string) {
	var want, proxied string
	for _, s := range r.written[topic] {
		want += string(s.Value) + "\n"
	}
	if got := r.pawl("", "consume", topic, "--decode", "--until-end"); got != want {
		r.t.Errorf("%s: pawl consume read:\n%swant:\n%s", topic, got, want)
	}
	var records []struct{ Value json.RawMessage }
	check(r.t, json.Unmarshal(r.call("GET", r.proxy+"/topics/"+topic+"/partitions/0/records?offset=0", proxyMediaType(topic), nil), &records))
	for _, record := range records {
		proxied += string(record.Value) + "\n"
	}
	if proxied != want {
		r.t.Errorf("%s: the proxy read:\n%swant:\n%s", topic, proxied, want)
	}
}

func (r roundTrips) run(client command, samples []sample) string {
	var lines strings.Builder
	for _, s := range samples {
		check(r.t, json.NewEncoder(&lines).Encode(s))
	}
	client.stdin = lines.String()
	return client.output(r.t)
}

func proxyMediaType(topic string) string {
	format, _, _ := strings.Cut(topic, "-")
	return "application/vnd.kafka." + format + ".v2+json"
}

// call makes an HTTP request that must succeed. mediaType is that of the body, or of the response if body is nil.
func (r roundTrips) call(method, url, mediaType string, body any) []byte {
	var encoded bytes.Buffer
	header := "Accept"
	if body != nil {
		header = "Content-Type"
		check(r.t, json.NewEncoder(&encoded).Encode(body))
	}
	req, err := http.NewRequestWithContext(r.t.Context(), method, url, &encoded)
	check(r.t, err)
	req.Header.Set(header, mediaType)
	resp, err := http.DefaultClient.Do(req)
	check(r.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		r.t.Fatalf("%s %s: %s: %s, %v", method, url, resp.Status, text, err)
	}
	return text
}
