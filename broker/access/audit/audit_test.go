package audit

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

func TestAFloodHidesNeitherOtherClientsNorOtherKinds(t *testing.T) {
	var log Log
	written := func(kind Kind, address string, events int) (n int) {
		for range events {
			if _, ok := log.Line(0, kind, wire.RequestContext{ClientHost: address}); ok {
				n++
			}
		}
		return n
	}
	if first, second := written(Denied, "a", 1000), written(Denied, "b", 1); first != 10 || second != 1 {
		t.Errorf("%d lines of the flood and %d of another client", first, second)
	}
	total := 0
	for i := range 1000 {
		total += written(LoginFailed, fmt.Sprint(i), 1)
	}
	if changes := written(Changed, "a", 1000); total != 100 || changes != 1000 {
		t.Errorf("%d failed logins and %d changes", total, changes)
	}
	line, _ := log.Line(clock.Instant(time.Second), LoginFailed, wire.RequestContext{}, slog.String("err", strings.Repeat("x", 1<<20)))
	if text := fmt.Sprint(line.Attrs); !strings.HasSuffix(text, "suppressed=900]") || len(text) > 2*maxValueBytes {
		t.Errorf("got %.2000s", text)
	}
}

func TestARejectedEntryDoesNotHideASimilarOne(t *testing.T) {
	type entry = kmsg.AlterClientQuotasRequestEntry
	id, bad := kmsg.AlterClientQuotasRequestEntryEntity{Type: "client-id", Name: new("x")}, kmsg.AlterClientQuotasRequestEntryEntity{Type: "bad"}
	ops := []kmsg.AlterClientQuotasRequestEntryOp{{Key: "k"}}
	req := &kmsg.AlterClientQuotasRequest{Entries: []entry{{Entity: append([]kmsg.AlterClientQuotasRequestEntryEntity{}, id), Ops: ops}}}
	req.Entries = append(req.Entries, entry{Entity: append(req.Entries[0].Entity[:1:1], bad), Ops: ops}, req.Entries[0])
	resp := wire.ErrorResponse(req, wire.ErrClusterAuthorization).(*kmsg.AlterClientQuotasResponse)
	resp.Entries[0].ErrorCode = 0
	var succeeded []bool
	Changes(req, resp, func(c Change) { succeeded = append(succeeded, c.Code == 0) })
	if got := fmt.Sprint(succeeded); got != "[true false true]" {
		t.Errorf("got %s", got)
	}
}

func TestChangesOfShareOffsets(t *testing.T) {
	const denied, unknown = 30, 3
	alter, remove := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g"}, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g"}
	for _, x := range []struct {
		req  kmsg.Request
		resp kmsg.Response
		want string
	}{
		{alter, &kmsg.AlterShareGroupOffsetsResponse{Topics: []kmsg.AlterShareGroupOffsetsResponseTopic{
			{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsResponseTopicPartition{{Partition: 1}, {Partition: 7, ErrorCode: unknown}}},
		}}, "[{GROUP g topic=t partition=1 0} {GROUP g topic=t partition=7 3}]"},
		{alter, &kmsg.AlterShareGroupOffsetsResponse{ErrorCode: denied}, "[{GROUP g  30}]"},
		{remove, &kmsg.DeleteShareGroupOffsetsResponse{Topics: []kmsg.DeleteShareGroupOffsetsResponseTopic{{Topic: "t"}, {Topic: "u", ErrorCode: unknown}}},
			"[{GROUP g topic=t 0} {GROUP g topic=u 3}]"},
		{remove, &kmsg.DeleteShareGroupOffsetsResponse{ErrorCode: denied}, "[{GROUP g  30}]"},
	} {
		var changes []Change
		Changes(x.req, x.resp, func(c Change) { changes = append(changes, c) })
		if got := fmt.Sprint(changes); got != x.want {
			t.Errorf("%T: got %s, want %s", x.req, got, x.want)
		}
	}
}

// A new API that needs a permission to change something must be audited.
func TestEveryAdministrativeAPIIsDescribed(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		a, req := api.Lookup(key), kmsg.RequestForKey(key)
		if a == nil || a.Client == nil || req == nil {
			continue
		}
		switch a.ACL.Operation {
		case kmsg.ACLOperationCreate, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs:
			if !IsAdministrative(req) {
				t.Errorf("%s is not audited", kmsg.NameForKey(key))
			}
			Changes(req, req.ResponseKind(), func(Change) {}) // an empty response is no reason to panic
		}
	}
}
