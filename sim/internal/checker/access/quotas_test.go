package access

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestClientsShareAMeterOnlyIfTheyShareAQuota(t *testing.T) {
	const rate = 100
	each := metadata.QuotaName{Present: true, Default: true}
	for _, tc := range []struct {
		name     string
		entity   metadata.QuotaEntity
		user     wire.Principal
		clientID string
		shared   bool // with User:a and the client id x
	}{
		{"by user, same user", metadata.QuotaEntity{User: each}, "User:a", "y", true},
		{"by user, same id", metadata.QuotaEntity{User: each}, "User:b", "x", false},
		{"by id, same user", metadata.QuotaEntity{ClientID: each}, "User:a", "y", false},
		{"by id, same id", metadata.QuotaEntity{ClientID: each}, "User:b", "x", true},
		{"by both, same user", metadata.QuotaEntity{User: each, ClientID: each}, "User:a", "y", false},
		{"by both, same client", metadata.QuotaEntity{User: each, ClientID: each}, "User:a", "x", true},
	} {
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.ClientQuota{Entity: tc.entity, Key: produceKey, ValueBits: math.Float64bits(rate)},
		})
		if err != nil {
			t.Fatal(err)
		}
		node, ms := nodeQuotas{quotas: image.Quotas()}, meters{byKey: map[meterKey]*meter{}}
		produce := func(user wire.Principal, clientID string, bytes int64) *tenantRequest {
			r := &tenantRequest{}
			r.Request.Request = wire.Request{Principal: user, ClientID: clientID, Size: bytes, Produce: []wire.ProduceEntry{{}}}
			ms.chargeRequest(node, r)
			return r
		}
		produce("User:a", "x", 5*rate)
		request := produce(tc.user, tc.clientID, rate)
		accepts := func(d time.Duration) bool {
			body := &kmsg.ProduceResponse{ThrottleMillis: int32(d.Milliseconds())}
			return ms.checkThrottleTime(node, request, wire.Response{Body: body, Mute: d}) == ""
		}
		if got := accepts(0); got == tc.shared {
			t.Errorf("%s: accepts no throttling: %t", tc.name, got)
		}
		if got := accepts(5 * time.Second); got != tc.shared {
			t.Errorf("%s: accepts throttling for the first request's bytes: %t", tc.name, got)
		}
	}
}
