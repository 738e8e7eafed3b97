package sim

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// throttleCounter is a cluster.Tap that counts throttled responses.
type throttleCounter struct{ n int }

func (*throttleCounter) Stepping(*cluster.Machine, broker.Event) {}
func (*throttleCounter) Logged(*cluster.Machine, []slog.Attr)    {}
func (c *throttleCounter) Replied(_ *cluster.Machine, _ broker.Caller, r wire.Response) {
	if r.Mute > 0 {
		c.n++
	}
}

// The checks of principals and limits also pass if no request is probed and no limit is reached.
func TestAllClientsMeetPrincipalsQuotasAndLimits(t *testing.T) {
	const settings = "duration_ms=4000 think_us=50000 committers=2 members=2 keyed_topics=1 txn_writers=2 txn_processors=1 " +
		"principals=1 client_quota_bytes_per_s=50000 boundary_percent=90 shared_topics=1 txn_eager=1 members_start_over=1"
	var throttled throttleCounter
	tap := func(w *World) { w.cluster.Taps = append(w.cluster.Taps, &throttled) }
	reachesWith(t, tap, threeNodes+settings, "transactions: committed",
		"principals: denied {Produce,Fetch,ListOffsets,OffsetCommit,OffsetFetch,JoinGroup,InitProducerID,AddPartitionsToTxn,TxnOffsetCommit,EndTxn}",
		"response: {Produce MESSAGE_TOO_LARGE,OffsetCommit OFFSET_METADATA_TOO_LARGE,OffsetFetch UNSTABLE_OFFSET_COMMIT}")
	if throttled.n == 0 {
		t.Error("no response is throttled")
	}
}

func TestRestartedClientsHaveOtherSettings(t *testing.T) {
	reaches(t, "duration_ms=4000 think_us=200000 redraw=1 members=3 member_kind=2 member_session_ms=300 members_start_over=1 streams_members=3 "+
		"txn_writers=3 txn_protocol=2 share_consumers=2", "member restarts with other settings",
		"transactions: producer restarts with other settings", "share groups: {close a session with records,empty fetch checked}")
}

// batchKinds is a cluster.Tap that collects the kinds of batch in each Produce request that has two.
type batchKinds struct {
	cluster.NopObserver
	seen [][2]string
}

func (k *batchKinds) Stepping(_ *cluster.Machine, ev broker.Event) {
	req, _ := ev.(broker.Request)
	if len(req.Produce) != 2 {
		return
	}
	kinds := [2]string{"plain", "plain"}
	for i, entry := range req.Produce {
		switch {
		case entry.Err != nil:
			return
		case entry.Batch.Transactional():
			kinds[i] = "transactional"
		case entry.Batch.ProducerID() >= 0:
			kinds[i] = "idempotent"
		}
	}
	k.seen = append(k.seen, kinds)
}

func TestRequestsMixKindsOfBatch(t *testing.T) {
	var kinds batchKinds
	tap := func(w *World) { w.cluster.Taps = append(w.cluster.Taps, &kinds) }
	reachesWith(t, tap, "duration_ms=2000 think_us=200000 mixed_batches=1 keyed_topics=2 txn_writers=2", "transactions: committed")
	for _, kind := range []string{"plain", "idempotent", "transactional"} {
		for _, want := range [][2]string{{kind, "plain"}, {"plain", kind}} {
			if !slices.Contains(kinds.seen, want) {
				t.Errorf("no request has the batches %v", want)
			}
		}
	}
}
