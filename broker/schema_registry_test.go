package broker_test

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/pawlbroker/pawl/broker/registry/schema/avro"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func registryClient(send func(kmsg.Request) wire.Body, sleep func(time.Duration)) *registry.Client {
	return &registry.Client{
		Send: func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
			return send(req).(kmsg.Response), nil
		},
		Parse: avro.Parse,
		Backoff: func(_ context.Context, retry int) error {
			if retry > 100 {
				return errors.New("too many retries")
			}
			sleep(registry.Delay(retry))
			return nil
		},
	}
}

func (h *coordinatorHost) registry() *registry.Client { return registryClient(h.call, h.advance) }

func (n *testNode) registry() *registry.Client {
	return registryClient(func(req kmsg.Request) wire.Body { return n.roundTrip(wire.Request{Body: req}).Body }, func(d time.Duration) {
		woken := false
		n.later(clock.Instant(d), func() { woken = true })
		n.until("the backoff has passed", func() bool { return woken })
	})
}

func registerType(c *registry.Client, name string) (schema.ID, error) {
	got, _, err := c.Register(context.Background(), registry.Submission{Subject: name, Content: registrywire.Content{Text: `"` + name + `"`}})
	return got.Schema.ID, err
}

func TestSchemaTopicIsCreatedByTheFirstWrite(t *testing.T) {
	h := securedHost{newCoordinatorHost(t, simdisk.New())}
	if _, err := h.registry().ByID(t.Context(), 1); !errors.Is(err, schema.ErrNotFound) {
		t.Errorf("got %v", err)
	}
	if _, created := h.node.Image().Topic(metadata.Schemas); created {
		t.Error("a read has created the topic")
	}
	id, err := registerType(h.registry(), "int")
	if err != nil {
		t.Fatal(err)
	}
	topic, _ := h.node.Image().Topic(metadata.Schemas)
	if c := topic.Config(h.cfg.Broker); topic.Partitions != 1 || !c.Compact || c.Delete {
		t.Errorf("%d partitions, %+v", topic.Partitions, c)
	}
	h.want(h.as("app", h.produceRequest(h.batch(1), metadata.Schemas)), kerr.InvalidTopicException)
	h.restart()
	if got, err := h.registry().ByID(t.Context(), id); err != nil || got.Text != `"int"` {
		t.Errorf("after a restart: %+v, %v", got, err)
	}
}

func TestOnlyAResetDeletesTheSchemaTopic(t *testing.T) {
	h := newSecuredHost(t, "int")
	h.allow("app DELETE TOPIC " + metadata.Schemas)
	wantID := func(name string, want schema.ID) {
		t.Helper()
		if id, err := registerType(h.registry(), name); id != want || err != nil {
			t.Fatalf("got id %d, %v; want %d", id, err, want)
		}
	}
	wantID("int", 1)
	h.want(h.as("app", &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 1000, TopicNames: []string{metadata.Schemas}}), kerr.PolicyViolation)
	byID := []kmsg.DeleteTopicsRequestTopic{{TopicID: h.topicID(metadata.Schemas)}}
	h.want(h.as("app", &kmsg.DeleteTopicsRequest{Version: 6, TimeoutMillis: 1000, Topics: byID}), kerr.PolicyViolation)
	reset := registrywire.ResetRequest(metadata.Schemas)
	reset.Version = 6
	h.want(h.as("other", reset), kerr.TopicAuthorizationFailed)
	wantID("long", 2)
	h.want(h.as("app", reset))
	wantID("float", 1)
}

func TestSchemaIDsSkipAheadOnceForEachUncleanElection(t *testing.T) {
	h := securedHost{newCoordinatorHost(t, simdisk.New())}
	elect := &kmsg.ElectLeadersRequest{Version: 2, ElectionType: 1, TimeoutMillis: 1000,
		Topics: []kmsg.ElectLeadersRequestTopic{{Topic: metadata.Schemas, Partitions: []int32{0}}}}
	wire.SetTag(&elect.UnknownTags, wire.TagReplica, 1)
	var last schema.ID
	register := func(name string, skips bool) {
		t.Helper()
		id, err := registerType(h.registry(), name)
		if err != nil || skips && id <= last+1_000_000 || !skips && id != last+1 {
			t.Fatalf("got id %d after %d: %v", id, last, err)
		}
		last = id
	}
	register("int", false)
	h.want(h.call(elect))
	register("long", true)
	register("float", false)
	h.restart()
	register("double", false)
	h.want(h.call(elect))
	h.restart()
	register("bytes", true)
}

func TestSchemaIDsSkipAheadOnceForEachCopy(t *testing.T) {
	h := securedHost{newCoordinatorHost(t, simdisk.New())}
	var last schema.ID
	for _, step := range []struct {
		name   string
		copied bool
	}{{"int", false}, {"long", true}, {"float", false}, {"double", true}, {"bytes", false}} {
		if h.advance(time.Minute); step.copied {
			h.cfg.CopiedAtMillis = int64(h.Wall())
		}
		h.restart()
		id, err := registerType(h.registry(), step.name)
		if err != nil {
			t.Fatal(err)
		}
		if skipped := id > last+1; skipped != step.copied {
			t.Errorf("%+v: got id %d after %d", step, id, last)
		}
		last = id
	}
}

func TestKafkaClientsNeedPermissionForTheSchemaRegistry(t *testing.T) {
	h := newSecuredHost(t, "int")
	h.allow("app ALL TOPIC int", "app DESCRIBE CLUSTER kafka-cluster", "app ALTER_CONFIGS CLUSTER kafka-cluster")
	c := registryClient(func(req kmsg.Request) wire.Body { return h.as("app", req) }, h.advance)
	h.want(h.as("other", (&registrywire.Request{Op: registrywire.OpPing}).Wrap()))
	for _, step := range []struct {
		want  error
		grant string
	}{{kerr.TopicAuthorizationFailed, "app READ TOPIC " + metadata.Schemas}, {kerr.ClusterAuthorizationFailed, "app ALTER CLUSTER kafka-cluster"}} {
		if _, err := registerType(c, "int"); !errors.Is(err, step.want) {
			t.Errorf("got %v, want %v", err, step.want)
		}
		h.allow(step.grant)
	}
	if _, err := registerType(c, "int"); err != nil {
		t.Error(err)
	}
}

func TestEveryNodeResolvesSchemasAcrossAFailover(t *testing.T) {
	w := newTestCluster(t, 3, 3)
	w.ready()
	names := map[schema.ID]string{}
	registerOnEach := func(types ...string) {
		for i, n := range w.list() {
			if n.down {
				continue
			}
			id, err := registerType(n.registry(), types[i])
			if err != nil || names[id] != "" {
				t.Fatalf("node %d: id %d, %v", n.id, id, err)
			}
			names[id] = types[i]
			for id, name := range names {
				if got, err := n.registry().ByID(t.Context(), id); err != nil || got.Text != `"`+name+`"` {
					t.Errorf("node %d, id %d: %+v, %v", n.id, id, got, err)
				}
			}
		}
	}
	registerOnEach("int", "long", "float")
	w.leader(metadata.Schemas, 0).kill()
	registerOnEach("double", "bytes", "string")
}

// BenchmarkSchemaLoad measures the load of 100,000 schemas of 1 KB, in as many subjects, from real files. The target
// is 2 s.
func BenchmarkSchemaLoad(b *testing.B) {
	const count = 100_000
	var s registry.Snapshot
	for i := range count {
		text := fmt.Sprintf(`{"type":"record","doc":"%s","name":"R%d","fields":[]}`, strings.Repeat("x", 950), i)
		content := registrywire.Content{Format: schema.Avro, Text: text}
		s.Schemas = append(s.Schemas, registrywire.Schema{ID: schema.ID(i + 1), GUID: registry.GUIDOf(content), Content: content})
		// 7919 is prime, so the ids are a permutation.
		s.Versions = append(s.Versions, registrywire.Version{Subject: fmt.Sprintf("topic-%06d-value", i), Version: 1, ID: schema.ID(i*7919%count + 1)})
	}
	h := newCoordinatorHost(b, vfs.OS(b.TempDir()))
	if err := h.registry().Restore(b.Context(), s, false); err != nil {
		b.Fatal(err)
	}
	var total time.Duration
	for b.Loop() {
		h.restart()
		if _, err := h.registry().ByID(b.Context(), count); err != nil {
			b.Fatal(err)
		}
		total += h.loadTime
	}
	b.ReportMetric(total.Seconds()*1000/float64(b.N), "cpu-ms/load")
}
