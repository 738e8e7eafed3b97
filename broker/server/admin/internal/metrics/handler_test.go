package metrics

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

type fixture struct {
	testing.TB
	broker  *standalone.Broker
	client  *kgo.Client
	admin   *kadm.Client
	handler http.Handler
}

func start(t testing.TB) *fixture { return startWith(t, standalone.DefaultConfig(1)) }

func startWith(t testing.TB, cfg standalone.Config, opts ...kgo.Opt) *fixture {
	f := &fixture{TB: t}
	cfg.DataDir, cfg.Listen = t.TempDir(), "127.0.0.1:0"
	var err error
	f.broker, err = standalone.Start(cfg, slog.New(slog.DiscardHandler))
	f.must(nil, err)
	t.Cleanup(func() { f.broker.Shutdown() })
	<-f.broker.Ready()
	f.client, err = kgo.NewClient(append(opts, kgo.SeedBrokers(f.broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	f.must(nil, err)
	t.Cleanup(f.client.Close)
	f.admin, f.handler = kadm.NewClient(f.client), Handler(f.broker, &Services{})
	return f
}

func (f *fixture) must(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) produce(topic string, partition int32, age time.Duration) {
	f.must(f.client.ProduceSync(f.Context(), &kgo.Record{Topic: topic, Partition: partition, Timestamp: time.Now().Add(-age)}).First())
}

// commit commits offsets[i] for partition i.
func (f *fixture) commit(group, topic string, offsets ...int64) {
	all := kadm.Offsets{}
	for i, offset := range offsets {
		all.AddOffset(topic, int32(i), offset, -1)
	}
	f.must(nil, f.admin.CommitAllOffsets(f.Context(), group, all))
}

// absent is the expected value of a series that must not exist.
const absent = -1

// expect scrapes, checks the syntax and the wanted values, and returns all series.
func (f *fixture) expect(want map[string]float64) map[string]float64 {
	f.Helper()
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	parser := expfmt.NewTextParser(model.LegacyValidation)
	f.must(parser.TextToMetricFamilies(strings.NewReader(w.Body.String())))
	series := map[string]float64{}
	for line := range strings.Lines(w.Body.String()) {
		if i := strings.LastIndexByte(line, ' '); line[0] != '#' {
			if _, ok := series[line[:i]]; ok {
				f.Errorf("duplicate series %s", line)
			}
			series[line[:i]], _ = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
		}
	}
	for name, value := range want {
		if got, ok := series[name]; ok != (value != absent) || ok && got != value {
			f.Errorf("%s is %v (present: %t), want %v", name, got, ok, value)
		}
	}
	return series
}

func TestTrafficAndErrors(t *testing.T) {
	f := start(t)
	f.must(f.admin.CreateTopic(t.Context(), 2, 1, nil, "a"))
	f.must(f.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "b"))
	for range 3 {
		f.produce("a", 1, 0)
	}
	f.client.AddConsumeTopics("a")
	f.must(nil, f.client.PollFetches(t.Context()).Err())
	_, exists := f.admin.CreateTopic(t.Context(), 1, 1, nil, "a")
	if noKey := f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "b"}).FirstErr(); exists == nil || noKey == nil {
		t.Fatalf("want two errors, got %v and %v", exists, noKey)
	}
	bytes := float64(f.broker.Status().Stats.BytesIn)
	f.expect(map[string]float64{
		`pawl_producer_ids`: 1, `pawl_topic_producer_ids{topic="a"}`: 1, `pawl_topic_producer_ids{topic="b"}`: 0,
	})
	got := f.expect(map[string]float64{
		`kafka_server_brokertopicmetrics_messagesin_total{topic="a"}`:            3,
		`kafka_server_brokertopicmetrics_bytesin_total{topic="a"}`:               bytes,
		`kafka_server_brokertopicmetrics_bytesout_total{topic="a"}`:              bytes,
		`kafka_server_brokertopicmetrics_totalproducerequests_total`:             4,
		`kafka_server_brokertopicmetrics_failedproducerequests_total{topic="a"}`: 0,
		`kafka_server_brokertopicmetrics_failedproducerequests_total{topic="b"}`: 1,
		`kafka_log_log_size{partition="1",topic="a"}`:                            bytes,
		`kafka_topic_partition_current_offset{partition="1",topic="a"}`:          3,
		`kafka_topic_partitions{topic="a"}`:                                      2,
		`pawl_topic_size_bytes{topic="a"}`:                                       bytes,
		`pawl_storage_append_duration_seconds_count`:                             3,

		`pawl_request_duration_seconds_bucket{api="Produce",source="client",le="+Inf"}`:              4,
		`pawl_request_errors_total{api="Produce",source="client",error="INVALID_RECORD"}`:            1,
		`pawl_request_errors_total{api="CreateTopics",source="client",error="TOPIC_ALREADY_EXISTS"}`: 1,
	})
	for _, name := range []string{"pawl_storage_sync_duration_seconds_count", "kafka_server_raftmetrics_commit_latency_avg", "go_goroutines",
		"pawl_event_loop_step_duration_seconds_count"} {
		if got[name] <= 0 {
			t.Errorf("%s is %v", name, got[name])
		}
	}

	f.must(f.admin.DeleteTopic(t.Context(), "a"))
	f.expect(map[string]float64{`pawl_topic_size_bytes{topic="a"}`: absent, `kafka_server_brokertopicmetrics_messagesin_total`: 3})
	f.must(nil, f.broker.Shutdown())
	f.expect(map[string]float64{"pawl_event_loop_responsive": 0, "pawl_ready": 0, "pawl_produced_records_total": 3})
}

func TestLagOfRecordsOlderThanTheFirstScrape(t *testing.T) {
	f := start(t)
	f.must(f.admin.CreateTopic(t.Context(), 1, 1, nil, "a"))
	for _, hours := range []time.Duration{9, 5, 2} {
		f.produce("a", 0, hours*time.Hour)
	}
	trim := kadm.Offsets{}
	trim.AddOffset("a", 0, 1, -1)
	f.must(f.admin.DeleteRecords(t.Context(), trim))
	f.commit("trimmed", "a", 0)
	f.commit("behind", "a", 2)
	f.commit("current", "a", 3)
	got := f.expect(map[string]float64{`pawl_consumergroup_lag_seconds{consumergroup="current"}`: 0})
	for group, hours := range map[string]int{"trimmed": 5, "behind": 2} {
		if seconds := got[`pawl_consumergroup_lag_seconds{consumergroup="`+group+`"}`]; int(seconds)/3600 != hours {
			t.Errorf("lag of %s is %v s, want %d h", group, seconds, hours)
		}
	}
}

// The stopped groups lack more commits than a leader looks up for one request.
func TestStoppedGroupsHideNoHungConsumer(t *testing.T) {
	if testing.Short() {
		t.Skip("it creates hundreds of groups and partitions")
	}
	f := start(t)
	heartbeat := func(group string, epoch int32, topics ...string) *kmsg.ConsumerGroupHeartbeatResponse {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = group, "m", epoch, 300_000
		req.SubscribedTopicNames, req.Topics = topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		resp, err := req.RequestWith(t.Context(), f.client)
		f.must(nil, err)
		f.must(nil, kerr.ErrorForCode(resp.ErrorCode))
		return resp
	}
	f.must(f.admin.CreateTopic(t.Context(), 400, 1, nil, "wide"))
	for i := range 300 {
		group := fmt.Sprint("stopped-", i)
		heartbeat(group, 0, "wide")
		heartbeat(group, -1)
		f.commit(group, "wide", 0)
	}
	// The order of the topics in a request is random.
	want := map[string]float64{}
	for i := range 50 {
		name := fmt.Sprint("hung-", i)
		f.must(f.admin.CreateTopic(t.Context(), 1, 1, nil, name))
		heartbeat(name, 0, name)
		f.produce(name, 0, 0)
		want[`pawl_consumergroup_lag_records{consumergroup="`+name+`"}`] = 1
	}
	f.expect(want)
}

func TestLimitsKeepTotalsComplete(t *testing.T) {
	f := start(t)
	for _, topic := range []string{"A", "B"} {
		f.must(f.admin.CreateTopic(t.Context(), 2, 1, nil, topic))
		f.produce(topic, 1, 0)
		f.commit("g", topic, 0, 0)
	}
	f.commit("h", "A", 0)
	for _, kind := range []string{"topics", "partitions", "groups", "offsets"} {
		f.must(f.admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "pawl.metrics.max." + kind, Value: new("1")}}))
	}
	f.expect(map[string]float64{
		`pawl_metrics_omitted{kind="topics"}`:                      2,
		`pawl_metrics_omitted{kind="partitions"}`:                  float64(f.broker.Status().Partitions - 1),
		`pawl_metrics_omitted{kind="groups"}`:                      1,
		`pawl_metrics_omitted{kind="offsets"}`:                     3,
		`pawl_topic_size_bytes{topic="B"}`:                         absent,
		`kafka_log_log_size{partition="0",topic="A"}`:              0,
		`kafka_log_log_size{partition="1",topic="A"}`:              absent,
		`kafka_consumergroup_members{consumergroup="h"}`:           absent,
		`kafka_consumergroup_lag_sum{consumergroup="g",topic="A"}`: 1,
		`kafka_consumergroup_lag_sum{consumergroup="g",topic="B"}`: absent,
		`pawl_consumergroup_lag_records{consumergroup="g"}`:        2,
		`pawl_groups{state="Empty"}`:                               2,
	})
}

func TestAcceptsGzip(t *testing.T) {
	for header, want := range map[string]bool{"": false, "gzip": true, "br, gzip; q=0.5": true, "gzip;q=0": false, "zstd": false} {
		if acceptsGzip(header) != want {
			t.Errorf("%q: want %t", header, want)
		}
	}
}

func TestWindowIsNotShortenedByOtherScrapes(t *testing.T) {
	var w rateBaseline
	for _, step := range [][2]time.Duration{{10, 10}, {30, 30}, {31, 31}, {60, 30}, {61, 31}, {300, 240}} {
		if got := w.advance(totals{elapsed: step[0] * time.Second}).elapsed; got != step[1]*time.Second {
			t.Errorf("at %d s the window is %v, want %d s", step[0], got, step[1])
		}
	}
}

func FuzzLabel(f *testing.F) {
	for _, seed := range []string{"g", "\"} 1\nup{a=\"\\", "\xff", strings.Repeat("€", 200)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		var text strings.Builder
		w := &writer{out: bufio.NewWriter(&text)}
		w.gauge("m", "Help.").writeInt(label("l", value), 1)
		w.out.Flush()
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(strings.NewReader(text.String()))
		if err != nil || len(families) != 1 || len(families["m"].Metric) != 1 {
			t.Fatalf("%v in %q", err, text.String())
		}
		got, intact := families["m"].Metric[0].Label[0].GetValue(), utf8.ValidString(value) && len(value) <= maxLabelBytes
		if intact && got != value || len(got) > 2*maxLabelBytes || label("l", value+"\xfe") == label("l", value+"\xff") {
			t.Fatalf("label is %q", got)
		}
	})
}

// BenchmarkScrape scrapes, with gzip, a node that leads 10,000 partitions in 1,000 topics
// and has a committed offset for each.
func BenchmarkScrape(b *testing.B) {
	f := start(b)
	for i := range 1000 {
		topic := fmt.Sprintf("orders.region-%04d", i)
		f.must(f.admin.CreateTopic(b.Context(), 10, 1, nil, topic))
		f.commit(fmt.Sprint("group-", i/10), topic, make([]int64, 10)...)
	}
	series := len(f.expect(nil))
	req := httptest.NewRequest("GET", "/metrics", nil)
	req.Header.Set("Accept-Encoding", "gzip")
	cpu := func() time.Duration { return newProcessCollector().write(&writer{out: bufio.NewWriter(io.Discard)}) }
	before := cpu()
	b.ReportAllocs()
	for b.Loop() {
		f.handler.ServeHTTP(httptest.NewRecorder(), req)
	}
	b.ReportMetric((cpu()-before).Seconds()/float64(b.N), "cpu-s/op")
	b.ReportMetric(float64(series), "series")

	const samples = 20
	began := time.Now()
	for range samples {
		f.must(f.broker.Sample(b.Context(), telemetry.Full))
	}
	b.ReportMetric(time.Since(began).Seconds()*1000/samples, "loop-ms/op")
}
