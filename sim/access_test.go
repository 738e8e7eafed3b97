package sim

import (
	"bytes"
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/sim/internal/client/tenant"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func tenantWorld(t *testing.T, settings string) *World {
	cfg, err := swarm.Parse("nodes=3 voters=3 replication=3 min_isr=2 think_us=500000 " + settings)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Search.SkipPercent, cfg.Cleanup.ChunkBytes = 100, 100
	return newWorld(plan.Of(1, cfg))
}

// Credentials pass through requests, envelopes, Raft entries, snapshot chunks and recovery.
func TestRecordingsReplayWithoutCredentials(t *testing.T) {
	w := tenantWorld(t, "duration_ms=20000 tenants=2 snapshot_entries=3 every_ms.kill=5000 every_ms.wipe=3000")
	var recordings []*bytes.Buffer
	w.cluster.NewNode = func(cfg broker.Config, env broker.Env) cluster.Node {
		recordings = append(recordings, &bytes.Buffer{})
		return recording.New(recordings[len(recordings)-1], cfg, env)
	}
	if r, err := w.run(Options{}); err != nil || r.Verdict != OK {
		t.Fatal(r.Explain(), err)
	}
	secrets := [][]byte{[]byte(tenant.Salt)}
	for c := range w.cluster.Check.Newest().SCRAMCredentials() {
		secrets = append(secrets, c.StoredKey, c.ServerKey)
	}
	if chunked := w.cluster.Reached["quorum: snapshot received in chunks"]; len(secrets) == 1 || chunked == 0 {
		t.Fatalf("the run had %d keys and %d chunked snapshots", len(secrets)-1, chunked)
	}
	secrets = append(secrets, []byte(cluster.TokenKey))
	for i, b := range recordings {
		for _, s := range secrets {
			if bytes.Contains(b.Bytes(), s[:12]) || bytes.Contains(b.Bytes(), s[len(s)-12:]) {
				t.Errorf("recording %d contains part of %q", i, s)
			}
		}
		if _, err := recording.Replay(bytes.NewReader(recording.AppendBlock(nil, b.Bytes())), nil); err != nil {
			t.Errorf("recording %d: %v", i, err)
		}
	}
}
