package admin

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// BenchmarkWrongPasswords compares a SCRAM user's latency at the registry, alone and beside 200 connections from the
// same address that send wrong passwords in a loop. An iteration measures each for two seconds. The target is a
// p99-ratio of at most 2.
func BenchmarkWrongPasswords(b *testing.B) {
	url := startSCRAMRegistry(b) + "/subjects"
	get := func(ctx context.Context, transport *http.Transport, user, password string) (status int) {
		req, _ := http.NewRequestWithContext(ctx, "GET", url, nil)
		req.SetBasicAuth(user, password)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		io.Copy(io.Discard, resp.Body)
		return resp.StatusCode
	}
	valid := &http.Transport{}
	measure := func(b *testing.B) (latencies []time.Duration) {
		for end := time.Now().Add(2 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
			start := time.Now()
			if status := get(b.Context(), valid, "alice", "right"); status != http.StatusOK {
				b.Errorf("status %d", status)
			}
			latencies = append(latencies, time.Since(start))
		}
		return latencies
	}
	p99 := func(latencies []time.Duration) float64 {
		slices.Sort(latencies)
		return float64(latencies[len(latencies)*99/100].Microseconds())
	}
	for name, credentials := range map[string]func() (user, password string){
		"old-password": func() (string, string) { return "alice", "old" },
		"guesses":      func() (string, string) { return rand.Text(), rand.Text() },
	} {
		b.Run(name, func(b *testing.B) {
			var alone, beside []time.Duration
			for b.Loop() {
				alone = append(alone, measure(b)...)
				ctx, cancel := context.WithCancel(b.Context())
				var wrong sync.WaitGroup
				for range 200 {
					wrong.Go(func() {
						transport := &http.Transport{}
						defer transport.CloseIdleConnections()
						for ctx.Err() == nil {
							user, password := credentials()
							get(ctx, transport, user, password)
						}
					})
				}
				beside = append(beside, measure(b)...)
				cancel()
				wrong.Wait()
			}
			b.ReportMetric(p99(alone), "p99-alone-µs")
			b.ReportMetric(p99(beside), "p99-beside-µs")
			b.ReportMetric(p99(beside)/p99(alone), "p99-ratio")
		})
	}
}

// startSCRAMRegistry returns the URL of a registry at which alice has the password "right".
func startSCRAMRegistry(b *testing.B) string {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listeners = b.TempDir(), []standalone.Listener{{Name: "SASL_PLAINTEXT", Listen: "127.0.0.1:0"}}
	cfg.Security = map[string]string{"sasl.enabled.mechanisms": "SCRAM-SHA-512"}
	node, err := standalone.Start(cfg, quiet)
	check(err)
	b.Cleanup(func() { node.Shutdown() })
	<-node.Ready()
	client, err := kgo.NewClient(node.ClientOptions()...)
	check(err)
	defer client.Close()
	_, err = kadm.NewClient(client).AlterUserSCRAMs(b.Context(), nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "right"}})
	check(err)
	eventually(b, func() error {
		_, err := node.Security().CheckPassword("alice", "right")
		return err
	})
	servers, err := Start(node, Addresses{Registry: "127.0.0.1:0"}, Config{}, quiet)
	check(err)
	b.Cleanup(servers.Close)
	return "http://" + servers.Registry
}
