package admin_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

func TestMetricsOfGroups(t *testing.T) {
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listen = t.TempDir(), "127.0.0.1:0"
	cfg.Node.Broker, _ = metadata.NewBrokerConfig([]metadata.Config{{Name: "offsets.retention.minutes", Value: "10080"}})
	b, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Shutdown()
	<-b.Ready()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for range 10 {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	committed := kadm.Offsets{}
	committed.AddOffset("t", 0, 7, -1)
	began := time.Now()
	for _, group := range []string{"g", "no text \xff"} {
		if err := kadm.NewClient(client).CommitAllOffsets(ctx, group, committed); err != nil {
			t.Fatal(err)
		}
	}

	w := httptest.NewRecorder()
	admin.Handler(b).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	body, _ := io.ReadAll(w.Body)
	value := func(metric string) (v float64) {
		_, rest, _ := strings.Cut(string(body), "\n"+metric+" ")
		if _, err := fmt.Sscan(rest, &v); err != nil {
			t.Errorf("no %s", metric)
		}
		return v
	}
	for metric, want := range map[string]float64{
		`pawl_groups{state="Empty"}`: 2,
		`kafka_consumergroup_current_offset{consumergroup="g",partition="0",topic="t"}`: 7,
		`kafka_consumergroup_lag{consumergroup="g",partition="0",topic="t"}`:            3,
	} {
		if got := value(metric); got != want {
			t.Errorf("%s is %v, want %v", metric, got, want)
		}
	}
	const week = 7 * 24 * 3600
	if at := value(`pawl_consumergroup_expiry_timestamp_seconds{consumergroup="g"}`); at < float64(began.Unix()+week) || at > float64(time.Now().Unix()+week+1) {
		t.Errorf("offsets expire at %v, want a week from now, which is %d", at, began.Unix())
	}
}
