package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// fixture is a cluster with the topics a and b.
type fixture struct {
	*testing.T
	*Server
	ctx context.Context
}

func start(t *testing.T, nodes int) fixture {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	s, err := Start(ctx, localcluster.Config{Nodes: nodes}, t.TempDir())
	f := fixture{t, s, ctx}
	f.must(err)
	t.Cleanup(func() { f.must(s.Close()) })
	f.must(errors.Join(s.cluster.CreateTopic("a", 1), s.cluster.CreateTopic("b", 1)))
	return f
}

func (f fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f fixture) send(method, url, token, body string, status int) string {
	f.Helper()
	req, err := http.NewRequestWithContext(f.ctx, method, url, strings.NewReader(body))
	f.must(err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	f.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		f.Fatalf("%s %.200s: %s %s (%v), want %d", url, body, resp.Status, text, err, status)
	}
	return string(text)
}

func (f fixture) order(format string, args ...any) (ordered fault) {
	f.Helper()
	f.must(json.Unmarshal([]byte(f.send("POST", f.URL+"/faults", f.Token, fmt.Sprintf(format, args...), 200)), &ordered))
	return ordered
}

func (f fixture) hits(of fault) int {
	f.must(json.Unmarshal([]byte(f.send("GET", fmt.Sprint(f.URL, "/faults/", of.ID), f.Token, "", 200)), &of))
	return of.Hits
}

func (f fixture) heal() { f.send("POST", f.URL+"/heal", f.Token, "", 200) }

func (f fixture) await(done func() bool) {
	f.Helper()
	for ; !done(); time.Sleep(10 * time.Millisecond) {
		f.must(f.ctx.Err())
	}
}

func (f fixture) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(f.Brokers...), kgo.MetadataMinAge(50*time.Millisecond), kgo.AlwaysRetryEOF())...)
	f.must(err)
	f.Cleanup(client.Close)
	return client
}

func (f fixture) produce(client *kgo.Client, topic string) error {
	return client.ProduceSync(f.ctx, &kgo.Record{Topic: topic}).FirstErr()
}

func (f fixture) wantRecords(topic string, want int) {
	f.Helper()
	if records, _, err := f.cluster.Read(topic, 0); err != nil || len(records) != want {
		f.Fatalf("%s has %d records (%v), want %d", topic, len(records), err, want)
	}
}

func (f fixture) leader() int {
	leader, err := f.cluster.Leader("a", 0)
	f.must(err)
	return leader.ID
}

func TestFaultsOfALeader(t *testing.T) {
	f := start(t, 3)
	for i, name := range []string{"kill", "stop", "pause", "isolate", "move-leader"} {
		before := f.leader()
		ordered := f.order(`{"fault":%q,"leader":"a/0"}`, name)
		after := f.leader()
		if want := map[bool]int{false: before, true: after}[name == "move-leader"]; after == before || ordered.Node != want {
			t.Fatalf("%s of node %d: the leader went from %d to %d", name, ordered.Node, before, after)
		}
		if name == "isolate" {
			f.send("POST", f.URL+"/faults", f.Token, `{"fault":"isolate","leader":"a/0"}`, 409)
			f.order(`{"fault":"restart","node":%d}`, before)
			f.must(f.cluster.AwaitHealthy())
		}
		f.heal()
		f.must(f.produce(f.client(), "a"))
		f.wantRecords("a", i+1)
	}
	for node := 1; node <= 3; node++ {
		if f.order(`{"fault":"move-leader","leader":"a/0","node":%d}`, node); f.leader() != node {
			t.Errorf("node %d does not lead", node)
		}
	}
	for node := 1; node <= 3; node++ {
		f.order(`{"fault":"kill","node":%d}`, node)
	}
	f.send("POST", f.URL+"/faults", f.Token, `{"fault":"kill","leader":"a/0"}`, 409)
	f.heal()
	f.wantRecords("a", 5)
}

func TestFaultsOfAGroup(t *testing.T) {
	f := start(t, 3)
	var assignments atomic.Int32
	client := f.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.HeartbeatInterval(100*time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assignments.Add(1) }))
	f.await(func() bool { return assignments.Load() > 0 })
	if ordered := f.order(`{"fault":"rebalance","group":"g"}`); ordered.Hits != 1 {
		t.Errorf("removed %d members", ordered.Hits)
	}
	f.await(func() bool { return assignments.Load() > 1 })
	f.send("POST", f.URL+"/faults", f.Token, `{"fault":"kill","coordinator":"h"}`, 409)
	found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}).RequestWith(f.ctx, client)
	f.must(err)
	if ordered := f.order(`{"fault":"kill","coordinator":"g"}`); ordered.Node != int(found.NodeID) {
		t.Errorf("killed node %d, want %d", ordered.Node, found.NodeID)
	}
	f.heal()
}

func TestErrorSparesOtherTopicsAndClients(t *testing.T) {
	f := start(t, 1)
	client := f.client(kgo.ClientID("x"), kgo.ProducerLinger(200*time.Millisecond))
	f.must(errors.Join(f.produce(client, "a"), f.produce(client, "b")))
	f.order(`{"fault":"error","api":"Produce","topic":"a","client_id":"x","error":"TOPIC_AUTHORIZATION_FAILED","count":1}`)
	f.must(f.produce(f.client(), "a"))
	for _, result := range client.ProduceSync(f.ctx, &kgo.Record{Topic: "a"}, &kgo.Record{Topic: "b"}) {
		if errors.Is(result.Err, kerr.TopicAuthorizationFailed) != (result.Record.Topic == "a") {
			t.Errorf("%s: %v", result.Record.Topic, result.Err)
		}
	}
	f.wantRecords("a", 2)
	f.wantRecords("b", 2)
	f.must(f.produce(client, "a"))
}

func TestErrorSparesOtherPartitions(t *testing.T) {
	f := start(t, 1)
	f.must(f.cluster.CreateTopic("c", 2))
	for i, versions := range []*kversion.Versions{kversion.V2_8_0(), kversion.Stable()} { // topics by name, and by id
		client := f.client(kgo.MaxVersions(versions), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(100*time.Millisecond), kgo.DisableIdempotentWrite())
		f.must(client.ProduceSync(f.ctx, &kgo.Record{Topic: "c", Partition: 1}).FirstErr())
		ordered := f.order(`{"fault":"error","api":"Produce","topic":"c","partition":0,"error":"TOPIC_AUTHORIZATION_FAILED"}`)
		f.must(client.ProduceSync(f.ctx, &kgo.Record{Topic: "c", Partition: 1}).FirstErr())
		if hits := f.hits(ordered); hits != 0 {
			t.Errorf("a request for the other partition gave %d hits", hits)
		}
		for _, result := range client.ProduceSync(f.ctx, &kgo.Record{Topic: "c", Partition: 0}, &kgo.Record{Topic: "c", Partition: 1}) {
			if (result.Err != nil) != (result.Record.Partition == 0) {
				t.Errorf("partition %d: %v", result.Record.Partition, result.Err)
			}
		}
		f.heal()
		f.wantRecords("c", 3*(i+1)) // those for the other partition
	}
}

func TestAPartlyRejectedTopicHasOneEntry(t *testing.T) {
	f := start(t, 1)
	f.must(f.cluster.CreateTopic("c", 2))
	topic, _ := f.cluster.NewestImage().Topic("c")
	f.order(`{"fault":"error","api":"Fetch","topic":"c","partition":1,"error":"NOT_LEADER_OR_FOLLOWER"}`)
	for _, versions := range []*kversion.Versions{kversion.V2_8_0(), kversion.Stable()} {
		client := f.client(kgo.MaxVersions(versions))
		f.must(client.Ping(f.ctx))
		_, err := kmsg.NewPtrMetadataRequest().RequestWith(f.ctx, client) // as any client learns the ids
		f.must(err)
		first, second := kmsg.NewFetchRequestTopicPartition(), kmsg.NewFetchRequestTopicPartition()
		second.Partition = 1
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "c", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{first, second}}}
		resp, err := req.RequestWith(f.ctx, client.SeedBrokers()[0])
		f.must(err)
		var got []string
		for i, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				got = append(got, fmt.Sprintf("entry %d, partition %d: %d", i, p.Partition, p.ErrorCode))
			}
		}
		if want := []string{"entry 0, partition 0: 0", "entry 0, partition 1: 6"}; !reflect.DeepEqual(got, want) {
			t.Errorf("version %d: got %q, want %q", resp.Version, got, want)
		}
	}
}

func TestEveryAPIWithPartitionsCanBeSelectedByThem(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		if !relay.NamesPartitions(kmsg.Key(key)) {
			continue
		}
		topics, _ := reflect.TypeOf(kmsg.RequestForKey(key)).Elem().FieldByName("Topics")
		partitions, _ := topics.Type.Elem().FieldByName("Partitions")
		if _, ok := partitions.Type.Elem().FieldByName("Partition"); !ok {
			t.Errorf("the partitions of %s have no field Partition", kmsg.NameForKey(key))
		}
	}
}

func TestErrorReachesAnIdleConsumer(t *testing.T) {
	f := start(t, 1)
	client := f.client(kgo.ConsumeTopics("a", "b"), kgo.FetchMaxWait(20*time.Millisecond))
	counter := f.order(`{"fault":"delay","api":"Fetch","delay":"1ms"}`)
	f.await(func() bool { return f.hits(counter) > 3 })
	f.order(`{"fault":"error","api":"Fetch","topic":"a","error":"TOPIC_AUTHORIZATION_FAILED"}`)
	if errs := client.PollFetches(f.ctx).Errors(); len(errs) != 1 || errs[0].Topic != "a" || !errors.Is(errs[0].Err, kerr.TopicAuthorizationFailed) {
		t.Errorf("got %v", errs)
	}
}

func TestLostResponseHasTakenEffect(t *testing.T) {
	f := start(t, 1)
	f.order(`{"fault":"lose-response","api":"Produce","topic":"a","count":2}`)
	f.must(f.produce(f.client(kgo.DisableIdempotentWrite()), "a"))
	f.wantRecords("a", 3)
}

func TestHealReleasesADelayedRequest(t *testing.T) {
	f := start(t, 1)
	ordered, client := f.order(`{"fault":"delay","api":"Produce","delay":"1h"}`), f.client()
	client.Produce(f.ctx, &kgo.Record{Topic: "a"}, nil)
	f.await(func() bool { return f.hits(ordered) > 0 })
	f.wantRecords("a", 0)
	f.heal()
	f.must(client.Flush(f.ctx))
	f.wantRecords("a", 1)
}

func TestDelayAndDurationEndOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := table{relay: relay.New()}
		faults.add(&fault{Active: true, kind: kinds["delay"], delay: 3 * time.Second, duration: 2 * time.Second})
		var first relay.Request
		for second := range 4 {
			if held := faults.decide(&first) == relay.Hold; held != (second < 3) {
				t.Errorf("at %ds, the first request is held: %t", second, held)
			}
			if held := faults.decide(&relay.Request{Time: faults.relay.Now()}) == relay.Hold; held != (second < 2) {
				t.Errorf("at %ds, a new request is held: %t", second, held)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestTableKeepsActiveFaults(t *testing.T) {
	faults := table{relay: relay.New()}
	for range maxFaults {
		faults.add(&fault{Active: true})
	}
	if faults.makeRoom() == nil {
		t.Error("a full table has room")
	}
	faults.heal()
	if err := faults.makeRoom(); err != nil || faults.list()[0].ID != 2 {
		t.Errorf("the oldest fault has not made room: %v", err)
	}
}

func TestOutagesOfServices(t *testing.T) {
	f := start(t, 1)
	urls := []string{f.RegistryURL + "/subjects", f.ProxyURL + "/topics/a/partitions/0/offsets"}
	for i, name := range []string{"registry-outage", "proxy-outage"} {
		f.order(`{"fault":%q,"count":1}`, name)
		f.send("GET", urls[1-i], "", "", 200)
		f.send("GET", urls[i], "", "", 503)
		f.send("GET", urls[i], "", "", 200)
	}
}

// populate gives each list of a request one entry.
func populate(v reflect.Value) {
	for _, field := range v.Fields() {
		if field.Kind() == reflect.Slice && field.CanSet() {
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
			if field.Index(0).Kind() == reflect.Struct {
				populate(field.Index(0))
			}
		}
	}
}

func TestEveryErrorArrivesInEveryVersion(t *testing.T) {
	f := start(t, 1)
	for key := range apiErrors {
		served, _ := wire.Served(key.Int16())
		for version := served.Min; version <= served.Max; version++ {
			versions := kversion.Stable()
			versions.SetMaxKeyVersion(key.Int16(), version)
			client := f.client(kgo.MaxVersions(versions))
			for _, name := range errorNames(key) {
				f.order(`{"fault":"error","api":%q,"error":%q,"count":1}`, key.Name(), name)
				req := key.Request()
				populate(reflect.ValueOf(req).Elem())
				resp, err := client.SeedBrokers()[0].Request(f.ctx, req)
				if text := fmt.Sprintf("%+v", resp); err != nil || !strings.Contains(text, fmt.Sprintf("ErrorCode:%d ", errorByName(name).Code)) {
					t.Fatalf("%s v%d with %s: got %s, %v", key.Name(), version, name, text, err)
				}
			}
			client.Close()
		}
	}
}

var invalidFaults = map[string]string{
	`[`:                "not a JSON object",
	`{"fault":"melt"}`: "unknown fault",
	`{"fault":"kill"}`: "exactly one of",
	`{"fault":"kill","node":1,"leader":"a/0"}`:                             "exactly one of",
	`{"fault":"kill","node":2}`:                                            "unknown node 2",
	`{"fault":"kill","node":0}`:                                            "at least 1",
	`{"fault":"kill","node":"1"}`:                                          `"node must have the type int`,
	`{"fault":"kill","node":1,"duration":"1s"}`:                            "does not take",
	`{"fault":"kill","leader":"a"}`:                                        "TOPIC/PARTITION",
	`{"fault":"kill","leader":"a/1"}`:                                      "unknown partition",
	`{"fault":"kill","leader":"c/0"}`:                                      "unknown topic",
	`{"fault":"lose-response","partition":0}`:                              "to select a partition",
	`{"fault":"lose-response","topic":"a","partition":-1}`:                 "want at least 0",
	`{"fault":"lose-response","topic":"a","partition":1}`:                  "unknown partition a/1",
	`{"fault":"lose-response","topic":"a","partition":"0"}`:                "must have the type",
	`{"fault":"lose-response","api":"Metadata","topic":"a","partition":0}`: "cannot be selected by partition",
	`{"fault":"delay"}`:                                                    "needs a value",
	`{"fault":"delay","delay":"-1s"}`:                                      "want 1ms to 24h",
	`{"fault":"lose-response","topic":""}`:                                 "empty topic",
	`{"fault":"lose-response","topic":"c"}`:                                "unknown topic",
	`{"fault":"lose-response","api":"Unknown"}`:                            "unknown API",
	`{"fault":"lose-response","api":"Heartbeat","topic":"a"}`:              "cannot be selected by topic",
	`{"fault":"error","api":"Fetch","error":"NONE"}`:                       "unknown error",
	`{"fault":"error","api":"Fetch","error":"NOT_COORDINATOR"}`:            "cannot be made to return",
	`{"fault":"error","api":"ApiVersions","error":"UNKNOWN_SERVER_ERROR"}`: "no error can be injected",
}

func TestRejectedRequestsChangeNothing(t *testing.T) {
	f := start(t, 1)
	for body, want := range invalidFaults {
		if got := f.send("POST", f.URL+"/faults", f.Token, body, 400); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
	for _, body := range []string{`{"fault":"isolate","node":1}`, `{"fault":"move-leader","leader":"a/0"}`, `{"fault":"rebalance","group":"g"}`} {
		f.send("POST", f.URL+"/faults", f.Token, body, 409)
	}
	const kill = `{"fault":"kill","node":1}`
	f.send("POST", f.URL+"/faults", f.Token, kill+strings.Repeat(" ", maxRequestBytes), 413)
	f.send("GET", f.URL+"/faults/1", f.Token, "", 404)
	for _, route := range []string{"POST /faults", "GET /faults", "GET /faults/1", "POST /heal", "OPTIONS /faults"} {
		method, path, _ := strings.Cut(route, " ")
		f.send(method, f.URL+path, "", kill, 401)
		f.send(method, f.URL+path, f.Token[1:], kill, 401)
	}
	if list := f.send("GET", f.URL+"/faults", f.Token, "", 200); list != "[]\n" {
		t.Errorf("the faults are %s", list)
	}
	if topics, err := f.cluster.Topics(); err != nil || len(topics) != 2 {
		t.Errorf("the topics are %v, %v", topics, err)
	}
}

func FuzzAcceptedFaultIsComplete(f *testing.F) {
	for body := range invalidFaults {
		f.Add([]byte(body))
	}
	f.Add([]byte(`{"fault":"error","api":"Produce","error":"INVALID_RECORD","count":1,"duration":"1s"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		parsed, err := parseFault(body)
		if err != nil {
			return
		}
		printed, _ := json.Marshal(parsed.spec)
		if again, err := parseFault(printed); err != nil || !reflect.DeepEqual(again.spec, parsed.spec) {
			t.Errorf("%s became %s: %v", body, printed, err)
		}
	})
}
