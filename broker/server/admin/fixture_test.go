package admin

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

var quiet = slog.New(slog.DiscardHandler)

// fixture is a single broker whose HTTP handler is called without a network.
type fixture struct {
	t       *testing.T
	broker  *standalone.Broker
	handler http.Handler
	client  *kgo.Client // may do everything
	admin   *kadm.Client
}

func newFixture(t *testing.T, listener string, security map[string]string, settings ...string) *fixture {
	f, cfg := &fixture{t: t}, standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listeners, cfg.Security = t.TempDir(), []standalone.Listener{{Name: listener, Listen: "127.0.0.1:0"}}, security
	var configs []metadata.Config
	for _, setting := range append(settings, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0") {
		name, value, _ := strings.Cut(setting, "=")
		configs = append(configs, metadata.Config{Name: name, Value: value})
	}
	var err error
	cfg.Node.Broker, err = metadata.NewBrokerConfig(configs)
	f.check(err)
	f.broker, err = standalone.Start(cfg, quiet)
	f.check(err)
	t.Cleanup(func() { f.broker.Shutdown() })
	<-f.broker.Ready()
	f.handler, f.client = Handler(f.broker), f.newClient()
	f.admin = kadm.NewClient(f.client)
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) configure(cfg Config) {
	f.handler = newSite(f.broker, cfg, newAuthority(f.broker), quiet).routes()
}

func (f *fixture) newClient(opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	client, err := kgo.NewClient(append(f.broker.ClientOptions(), opts...)...)
	f.check(err)
	f.t.Cleanup(client.Close)
	return client
}

func (f *fixture) createTopics(partitions int32, names ...string) {
	created, err := f.admin.CreateTopics(f.t.Context(), partitions, 1, nil, names...)
	f.check(err)
	f.check(created.Error())
}

// beginTransaction leaves a transaction open that has written its id to each topic.
func (f *fixture) beginTransaction(id string, topics ...string) *kgo.Client {
	client := f.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	f.check(client.BeginTransaction())
	for _, topic := range topics {
		f.check(client.ProduceSync(f.t.Context(), &kgo.Record{Topic: topic, Value: []byte(id)}).FirstErr())
	}
	return client
}

type option func(*http.Request)

func header(name, value string) option { return func(r *http.Request) { r.Header.Set(name, value) } }
func host(name string) option          { return func(r *http.Request) { r.Host = name } }
func as(user string) option            { return func(r *http.Request) { r.SetBasicAuth(user, user+"-password") } }
func remote(r *http.Request)           { r.RemoteAddr = "192.0.2.1:4000" }

// do serves a request, by default from localhost. A relative path is one of the API.
func (f *fixture) do(method, path, body string, opts ...option) *httptest.ResponseRecorder {
	if !strings.HasPrefix(path, "/") {
		path = "/api/v1/" + path
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	r.Host, r.RemoteAddr = "localhost:9644", "127.0.0.1:4000"
	for _, opt := range opts {
		opt(r)
	}
	f.handler.ServeHTTP(w, r)
	return w
}

// expect checks the status of a GET and a part of its body, and returns the body.
func (f *fixture) expect(path string, status int, text string, opts ...option) string {
	f.t.Helper()
	w := f.do("GET", path, "", opts...)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		f.t.Errorf("%s: got %d %.600s, want %d with %s", path, w.Code, w.Body, status, text)
	}
	return w.Body.String()
}

// await repeats a GET until its body contains text.
func (f *fixture) await(path, text string, opts ...option) {
	f.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if body := f.do("GET", path, "", opts...).Body.String(); strings.Contains(body, text) {
			return
		} else if time.Now().After(deadline) {
			f.t.Fatalf("%s: got %.600s, want %s", path, body, text)
		}
	}
}

func get[T any](f *fixture, path string) T {
	f.t.Helper()
	var response struct{ Data T }
	f.check(json.Unmarshal([]byte(f.expect(path, http.StatusOK, `"warnings":[]`)), &response))
	return response.Data
}
