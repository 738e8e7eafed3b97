package relay

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMembershipRestartsOnlyAfterARemoval(t *testing.T) {
	for err, restarts := range map[*kerr.Error]bool{kerr.UnknownMemberID: true, kerr.RebalanceInProgress: false} {
		var a Activity
		a.noteOutcome(&Request{Key: kmsg.SyncGroup, Time: 1})
		a.noteOutcome(&Request{Key: kmsg.Heartbeat, Time: 2, ErrorCode: err.Code})
		a.noteOutcome(&Request{Key: kmsg.SyncGroup, Time: 3})
		if (a.Joined == 3) != restarts {
			t.Errorf("after %s, the membership began at %v", err.Message, a.Joined)
		}
	}
}
