package broker_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	validateKeys   = "confluent.key.schema.validation=true"
	validateValues = "confluent.value.schema.validation=true"
	validationTime = 1_700_000_000_000
)

var avroInt = registrywire.Content{Text: `"int"`}

// topicWith returns the request for a topic with one partition. Each setting is "name=value".
func topicWith(name string, settings ...string) *kmsg.CreateTopicsRequest {
	req := newTopics(1, name)
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	return req
}

// newValidatingHost has a topic "orders" with the settings, to which the user "app" may write.
func newValidatingHost(t *testing.T, settings ...string) securedHost {
	h := newSecuredHost(t, "plain")
	h.want(h.call(topicWith("orders", settings...)))
	h.allow("app WRITE TOPIC orders", "app WRITE TOPIC plain")
	h.advance(time.Second)
	return h
}

func mustRegister(t *testing.T, c *registry.Client, subject string, content registrywire.Content) registrywire.Schema {
	t.Helper()
	c.Parse = formats.Parse
	got, _, err := c.Register(t.Context(), registry.Submission{Subject: subject, Content: content})
	if err != nil {
		t.Fatal(err)
	}
	return got.Schema
}

func withID(id schema.ID, payload string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), payload...)
}

func valuesOf(values ...[]byte) *record.Builder {
	b := record.NewBuilder()
	for _, v := range values {
		b.Append(validationTime, nil, v)
	}
	return b
}

// sendOrders produces a batch, and returns a function that waits for the result.
func (h securedHost) sendOrders(batch record.Batch) func() kmsg.ProduceResponseTopicPartition {
	wait := h.send(h.decode("app", h.produceRequest(batch, "orders")))
	return func() kmsg.ProduceResponseTopicPartition {
		return wait().(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	}
}

// wantRejected produces a batch, and checks that exactly the listed records are rejected, for the reason.
func (h securedHost) wantRejected(b *record.Builder, reason string, indexes ...int32) {
	h.tb.Helper()
	p := h.sendOrders(b.Build(record.Options{}))()
	h.wantCode(p.ErrorCode, kerr.InvalidRecord)
	var got []int32
	for _, e := range p.ErrorRecords {
		got = append(got, e.RelativeOffset)
		if !strings.Contains(*e.ErrorMessage, reason) {
			h.tb.Errorf("record %d: %q lacks %q", e.RelativeOffset, *e.ErrorMessage, reason)
		}
	}
	if !slices.Equal(got, indexes) || !strings.HasPrefix(*p.ErrorMessage, fmt.Sprintf("record %d ", indexes[0])) {
		h.tb.Errorf("rejected %v, want %v: %s", got, indexes, *p.ErrorMessage)
	}
}

func (h securedHost) wantStored(b *record.Builder, offset int64) {
	h.tb.Helper()
	if p := h.sendOrders(b.Build(record.Options{}))(); p.ErrorCode != 0 || p.BaseOffset != offset {
		h.tb.Fatalf("offset %d, want %d: %v", p.BaseOffset, offset, kerr.ErrorForCode(p.ErrorCode))
	}
}

func TestSchemaValidationOfEachFormat(t *testing.T) {
	for _, c := range []struct {
		format          schema.Format
		text, good, bad string
	}{
		{schema.Avro, `{"type":"record","name":"R","fields":[{"name":"s","type":"string"}]}`, "\x02a", "\x08a"},
		{schema.Protobuf, `syntax = "proto3"; message R { string s = 1; }`, "\x00\x0a\x01a", "\x00\x0a\x09a"},
		{schema.JSON, `{"type":"object","properties":{"s":{"type":"string"}}}`, `{"s":"a"}`, `{"s":1}`},
	} {
		t.Run(string(c.format), func(t *testing.T) {
			h := newValidatingHost(t, validateValues, "compression.type=zstd")
			s := mustRegister(t, h.registry(), "orders-value", registrywire.Content{Format: c.format, Text: c.text})
			good, bad := withID(s.ID, c.good), withID(s.ID, c.bad)
			h.wantRejected(valuesOf(good, bad, nil, bad), fmt.Sprintf("value: schema id %d: ", s.ID), 1, 3)
			h.wantStored(valuesOf(good, nil), 0)

			for _, id := range []int8{codec.Gzip, codec.Snappy, codec.LZ4, codec.Zstd} {
				valid, _ := valuesOf(good, good).Compressed(record.Options{}, id, codec.Compress)
				invalid, _ := valuesOf(good, bad).Compressed(record.Options{}, id, codec.Compress)
				h.wantCode(h.sendOrders(valid)().ErrorCode, nil)
				h.wantCode(h.sendOrders(invalid)().ErrorCode, kerr.InvalidRecord)
			}
			h.wantStored(valuesOf(good), 10)
		})
	}
}

func TestSchemaValidationNeedsTheTopicsSubject(t *testing.T) {
	h := newValidatingHost(t, validateKeys, validateValues)
	h.wantRejected(valuesOf([]byte("text"), []byte{}), "no schema id", 0, 1)
	value := valuesOf(withID(1, "\x02"))
	h.wantRejected(value, "not registered under subject orders-value", 0)
	mustRegister(t, h.registry(), "other-value", avroInt)
	h.wantRejected(value, "not registered under subject orders-value", 0)
	mustRegister(t, h.registry(), "orders-value", avroInt)
	h.wantStored(value, 0)

	keyed := record.NewBuilder().Append(validationTime, withID(1, "\x02"), nil)
	h.wantRejected(keyed, "key: schema id 1: not registered under subject orders-key", 0)
	mustRegister(t, h.registry(), "orders-key", avroInt)
	h.wantStored(keyed, 1)

	// The other partitions of a request are unaffected.
	h.want(h.as("app", h.produceRequest(h.batch(1), "orders", "plain")), kerr.InvalidRecord)

	// A deletion takes effect when the cache entry expires.
	deletion := registrywire.Request{Op: registrywire.OpDeleteSubject, Subject: "orders-value"}
	h.want(h.call(deletion.Wrap()))
	h.advance(5 * time.Minute)
	h.wantRejected(value, "not registered", 0)
}

func TestSchemaValidationFollowsHeadersAndReferences(t *testing.T) {
	h := newValidatingHost(t, validateValues)
	ref := func(name string) registrywire.Reference {
		return registrywire.Reference{Name: name, Subject: name, Version: 1}
	}
	mustRegister(t, h.registry(), "A", registrywire.Content{Text: `{"type":"fixed","name":"A","size":1}`})
	mustRegister(t, h.registry(), "B", registrywire.Content{
		Text: `{"type":"record","name":"B","fields":[{"name":"a","type":"A"}]}`, References: []registrywire.Reference{ref("A")},
	})
	s := mustRegister(t, h.registry(), "orders-value", registrywire.Content{
		Text:       `{"type":"record","name":"C","fields":[{"name":"b","type":"B"},{"name":"a","type":"A"}]}`,
		References: []registrywire.Reference{ref("B"), ref("A")},
	})
	withGUID := func(guid schema.GUID, payload string) *record.Builder {
		header := record.Header{Key: "__value_schema_id", Value: append([]byte{1}, guid[:]...)}
		return record.NewBuilder().Append(validationTime, []byte("keys are not checked"), []byte(payload), header)
	}
	h.wantStored(withGUID(s.GUID, "xy"), 0)
	h.wantRejected(withGUID(s.GUID, "x"), "schema GUID ", 0)
	h.wantRejected(withGUID(schema.GUID{7}, "xy"), "not registered", 0)
	other := mustRegister(t, h.registry(), "other-value", avroInt)
	h.wantRejected(withGUID(other.GUID, "\x02"), "not registered", 0)
}

func TestSchemaValidationBoundsItsWork(t *testing.T) {
	h := newValidatingHost(t, validateValues)
	b := record.NewBuilder()
	for id := range schema.ID(1000) {
		b.Append(validationTime, nil, withID(id, ""))
	}
	errs := h.sendOrders(b.Build(record.Options{}))().ErrorRecords
	if len(errs) != 100 || !strings.Contains(*errs[63].ErrorMessage, "not registered") || !strings.Contains(*errs[64].ErrorMessage, "more than 64 schemas") {
		t.Errorf("%d record errors", len(errs))
	}
}

// The first batch waits for the registry and the others do not. All are large after conversion, so together they
// exceed the memory for converted batches.
func TestSchemaValidationKeepsPipelinedBatchesInOrder(t *testing.T) {
	h := newValidatingHost(t, validateValues, "compression.type=uncompressed", "max.message.bytes=20000000")
	s := mustRegister(t, h.registry(), "orders-value", avroInt)
	send := func(sequence record.Sequence, value []byte) func() kmsg.ProduceResponseTopicPartition {
		options := record.Options{Producer: &record.Producer{ID: 7, BaseSequence: sequence}}
		batch, _ := record.NewBuilder().Append(validationTime, make([]byte, 500_000), value).Compressed(options, codec.LZ4, codec.Compress)
		return h.sendOrders(batch)
	}
	results := []func() kmsg.ProduceResponseTopicPartition{send(0, withID(s.ID, "\x02"))}
	const count = 80
	for i := range record.Sequence(count - 1) {
		results = append(results, send(i+1, nil))
	}
	invalid, behind := send(count, withID(s.ID+1, "")), send(count+1, nil)
	for i, wait := range results {
		if p := wait(); p.ErrorCode != 0 || p.BaseOffset != int64(i) {
			t.Fatalf("batch %d: %+v", i, p)
		}
	}
	h.wantCode(invalid().ErrorCode, kerr.InvalidRecord)
	h.wantCode(behind().ErrorCode, kerr.OutOfOrderSequenceNumber)
}

func TestSchemaValidationSettingsAreChecked(t *testing.T) {
	h := securedHost{newCoordinatorHost(t, simdisk.New())}
	const strategy = "confluent.value.subject.name.strategy=io.confluent.kafka.serializers.subject."
	h.want(h.call(topicWith("a", validateValues, strategy+"TopicNameStrategy")))
	h.want(h.call(topicWith("b", strategy+"RecordNameStrategy")), kerr.InvalidConfig)
	h.want(h.call(topicWith(metadata.TransactionState, validateKeys)), kerr.InvalidConfig)
	h.want(h.call(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: metadata.ConsumerOffsets,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "confluent.value.schema.validation", Value: new("true")}},
	}}}), kerr.InvalidConfig)
}

func TestSchemaValidationOnThreeNodes(t *testing.T) {
	w := newTestCluster(t, 3, 3)
	w.ready()
	first := w.list()[0]
	create := topicWith("orders", validateValues)
	create.Topics[0].NumPartitions, create.Topics[0].ReplicationFactor = 3, 3
	first.roundTrip(wire.Request{Body: create})
	s := mustRegister(t, first.registry(), "orders-value", avroInt)
	coordinator := w.leader(metadata.Schemas, 0)
	var index int32
	for w.leader("orders", index) == coordinator {
		index++
	}
	leader := w.leader("orders", index)
	produce := func(value []byte) error {
		batch := valuesOf(value).Build(record.Options{})
		r := produceRequest("orders", index, batch)
		r.Produce[0].Sizes.PayloadBytes = len(batch.Payload())
		return kerr.ErrorForCode(leader.roundTrip(r).Body.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	want := func(value []byte, want error) {
		t.Helper()
		if got := produce(value); got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	want(nil, nil)

	// The coordinator does not respond.
	isRegistryRequest := func(_ metadata.NodeID, req kmsg.Request) bool {
		_, ok := registrywire.OpOf(req)
		return ok
	}
	good, unknown := withID(s.ID, "\x02"), withID(s.ID+1, "\x02")
	w.onCall = isRegistryRequest
	want(good, kerr.NotEnoughReplicas)
	want(unknown, kerr.NotEnoughReplicas)
	w.onCall = nil
	want(good, nil)
	want(unknown, kerr.InvalidRecord)

	// Without a coordinator a cached schema still works, and the next one decides about the others.
	w.onCall = isRegistryRequest
	want(good, nil)
	w.onCall = nil
	coordinator.kill()
	err := produce(unknown)
	if err != kerr.NotEnoughReplicas {
		t.Fatalf("without a coordinator: %v", err)
	}
	for deadline := w.now + clock.Instant(time.Minute); kerr.IsRetriable(err) && w.now < deadline; err = produce(unknown) {
		w.advance()
	}
	if err != kerr.InvalidRecord {
		t.Errorf("after the failover: %v", err)
	}
}
