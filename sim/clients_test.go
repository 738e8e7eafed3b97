package sim

import (
	"log/slog"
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
