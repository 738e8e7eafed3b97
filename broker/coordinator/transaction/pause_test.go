package transaction

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
)

func TestPauseOfCommitsIsBounded(t *testing.T) {
	for millis, pauses := range map[int32]bool{-1: false, backupwire.MaxPauseMillis: true, backupwire.MaxPauseMillis + 1: false} {
		h := newHarness(t)
		req := kmsg.NewPtrListTransactionsRequest()
		backupwire.SetShard(&req.UnknownTags, 0)
		backupwire.SetPause(&req.UnknownTags, millis)
		accepted := false
		h.request(req, func(r kmsg.Response) { accepted = r.(*listResponse).ErrorCode == 0 })
		if accepted != pauses {
			t.Errorf("a pause of %d ms is accepted: %t", millis, accepted)
		}
		h.commitOne("x")
		if sendsMarkers := len(h.calls) > 0; sendsMarkers == pauses {
			t.Errorf("after a request for %d ms, a transaction commits: %t", millis, sendsMarkers)
		}
	}
}

// Only the pause needs ALTER on the cluster, so a request without one must not end it.
func TestRequestWithoutAPauseLeavesCommitsPaused(t *testing.T) {
	h := newHarness(t)
	for _, pauses := range []bool{true, false} {
		req := kmsg.NewPtrListTransactionsRequest()
		backupwire.SetShard(&req.UnknownTags, 0)
		if pauses {
			backupwire.SetPause(&req.UnknownTags, backupwire.MaxPauseMillis)
		}
		h.request(req, func(kmsg.Response) {})
	}
	if h.commitOne("x"); len(h.calls) > 0 {
		t.Error("a transaction commits")
	}
}
