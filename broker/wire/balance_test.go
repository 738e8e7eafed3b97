package wire

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func FuzzBalanceRequest(f *testing.F) {
	f.Add([]byte(`{"action":"drain","nodes":[1,2],"dryRun":true}`))
	f.Add([]byte(`{"factor":1e9}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.UnknownTags.Set(tagBalance, text)
		if r, err := BalanceRequestOf(req); (r == nil) != errors.Is(err, metadata.ErrInvalidRequest) {
			t.Fatalf("got %+v and %v, want a request or INVALID_REQUEST", r, err)
		}
	})
}
