package examples

// These tests give a relay one mistake each, and select the fault that exposes it.

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/twmb/franz-go/pkg/kgo"
)

func relayWith(mistake string) func(context.Context, *pawltest.Dialer) error {
	return func(stopping context.Context, dialer *pawltest.Dialer) error {
		ctx := context.WithoutCancel(stopping)
		opts := groupOptions(ctx, dialer, "relays")
		if mistake == "acks=1" {
			opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		}
		client, err := kgo.NewClient(opts...)
		if err != nil {
			return err
		}
		defer client.Close()
		for err == nil && stopping.Err() == nil {
			orders := client.PollFetches(stopping)
			results := make(chan error, 1)
			go func() { results <- client.ProduceSync(ctx, invoices(orders)...).FirstErr() }()
			select {
			case err = <-results:
				if mistake == "ignores errors" {
					err = nil
				}
			case <-time.After(10 * time.Second):
				if mistake != "ignores a timeout" {
					err = context.DeadlineExceeded
				}
			case <-stopping.Done():
				if mistake != "commits at shutdown" {
					return nil
				}
			}
			if err == nil {
				commitCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
				err = client.CommitRecords(commitCtx, orders.Records()...)
				cancel()
			}
		}
		return err
	}
}

func TestEachFaultExposesItsMistake(t *testing.T) {
	for _, c := range []struct{ fault, mistake, explanation string }{
		{"graceful-restart", "commits at shutdown", "committed during a shutdown"},
		{"rejected-produce", "ignores errors", "Check the result of every send"},
		{"outage", "ignores a timeout", "Commit only after a flush"},
		{"leader-loss", "acks=1", "was truncated: a new leader"},
	} {
		explain := func(t *testing.T, cluster *pawltest.Cluster, mistake string) string {
			cluster.CreateTopic("orders", 3)
			cluster.CreateTopic("invoices", 3)
			stopFeed := feed(t, cluster, "orders")
			cluster.Run("relay", relayWith(mistake))
			cluster.InjectFaults(4*time.Second, c.fault)
			if missed := cluster.MissedFaults(); len(missed) > 0 {
				t.Error(missed)
			}
			input := stopFeed()
			cluster.AwaitCommitted("relays", "orders")
			return cluster.Explain(pawltest.Difference{Lost: pawltest.Compare(input, cluster.Records("invoices")).Lost}, "orders", "invoices")
		}
		t.Run(c.fault, func(t *testing.T) {
			wantCaught(t, func(t *testing.T, cluster *pawltest.Cluster) bool {
				explanation := explain(t, cluster, c.mistake)
				t.Log(explanation)
				return strings.Contains(explanation, c.explanation)
			}, pawltest.Outage(25*time.Second))
			pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
				if explanation := explain(t, cluster, "none"); explanation != "" {
					t.Error(explanation)
				}
			}, pawltest.Outage(25*time.Second))
		})
	}
}
