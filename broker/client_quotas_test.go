package broker_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

type quotaEntity = []kmsg.AlterClientQuotasRequestEntryEntity

var aliceEntity = quotaEntity{{Type: "user", Name: new("alice")}}

func (h securedHost) setQuota(entity quotaEntity, key string, value float64) wire.Body {
	return h.call(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{
		{Entity: entity, Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}},
	}})
}

// rate returns the units per second of virtual time that some connections achieve. Each
// sends its next request as soon as it is no longer muted.
func (h securedHost) rate(connections int, d time.Duration, send func() (units float64)) (total float64) {
	next := slices.Repeat([]clock.Instant{h.now}, connections)
	for end := h.now.Add(d); max(next[0], h.now) < end; slices.Sort(next) {
		h.advance(max(next[0].Sub(h.now), 0))
		total += send()
		next[0] = h.now.Add(h.mute + time.Millisecond)
	}
	return total / d.Seconds()
}

func (h securedHost) fetchBytes() (bytes float64) {
	for _, t := range h.as("alice", h.fetchRequest(0, 0, "t")).(*wire.FetchResponse).Topics {
		bytes += float64(t.Partitions[0].Records.Len)
	}
	return bytes
}

func TestQuotaAccuracy(t *testing.T) {
	mutate := func(version int16) func(securedHost) float64 {
		return func(h securedHost) float64 {
			req := newTopics(2, fmt.Sprint("topic", h.seq))
			req.Version = version
			return float64(max(h.as("alice", req).(*kmsg.CreateTopicsResponse).Topics[0].NumPartitions, 0))
		}
	}
	for _, c := range []struct {
		name, key string
		quota     float64
		send      func(securedHost) float64
	}{
		{"produce", "producer_byte_rate", 20_000, func(h securedHost) float64 {
			h.want(h.as("alice", h.produceRequest(h.batch(10_000), "t")))
			return 10_000
		}},
		{"fetch", "consumer_byte_rate", 20_000, securedHost.fetchBytes},
		{"fetch ignoring the throttle", "consumer_byte_rate", 20_000, func(h securedHost) float64 {
			defer func() { h.mute = 200 * time.Millisecond }()
			return h.fetchBytes()
		}},
		{"request", "request_percentage", 0.02, func(h securedHost) float64 {
			h.as("alice", &kmsg.ListGroupsRequest{})
			return 100 * (20 * time.Microsecond).Seconds()
		}},
		{"strict mutations", "controller_mutation_rate", 1.5, mutate(7)},
		{"permissive mutations", "controller_mutation_rate", 1.5, mutate(5)},
	} {
		for _, connections := range []int{1, 4} {
			t.Run(fmt.Sprint(c.name, "/", connections), func(t *testing.T) {
				h := newSecuredHost(t)
				h.allow("* all topic *")
				for range 10 {
					h.want(h.as("bob", h.produceRequest(h.batch(5000), "t")))
				}
				h.want(h.setQuota(aliceEntity, c.key, c.quota))
				got := h.rate(connections, 4*time.Minute, func() float64 { return c.send(h) })
				if t.Logf("%.1f%% of the quota", 100*got/c.quota); math.Abs(got/c.quota-1) > 0.1 {
					t.Errorf("rate %g, want within 10%% of %g", got, c.quota)
				}
				if h.as("bob", h.produceRequest(h.batch(100_000), "t")); h.mute != 0 {
					t.Errorf("another user is throttled for %v", h.mute)
				}
			})
		}
	}
}

func TestMutationQuotaCoversAutoCreation(t *testing.T) {
	h := newSecuredHost(t)
	h.allow("alice all topic *")
	h.want(h.setQuota(quotaEntity{{Type: "client-id", Name: new("app")}}, "controller_mutation_rate", 1))
	resp := h.as("alice", newTopics(20, "first", "second")).(*kmsg.CreateTopicsResponse)
	if h.want(resp, kerr.ThrottlingQuotaExceeded); resp.ThrottleMillis != 9000 || h.mute != 9*time.Second {
		t.Errorf("throttle time %d ms, muted for %v; want 9 s", resp.ThrottleMillis, h.mute)
	}
	lookup := &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{{Topic: new("auto")}}}
	h.want(h.as("alice", lookup), kerr.UnknownTopicOrPartition)
	h.advance(9 * time.Second)
	h.want(h.as("alice", lookup))
}

func TestQuotaAdministration(t *testing.T) {
	const key = "producer_byte_rate"
	h := newSecuredHost(t)
	for _, value := range []float64{0, -1, 1.5, 1e19, math.Inf(1), math.NaN()} {
		h.want(h.setQuota(aliceEntity, key, value), kerr.InvalidRequest)
	}
	for _, entity := range []quotaEntity{{}, {{Type: "ip"}}, {{Type: "user", Name: new("")}}, {{Type: "user"}, {Type: "user"}}} {
		h.want(h.setQuota(entity, key, 1), kerr.InvalidRequest)
	}
	h.want(h.setQuota(aliceEntity, "unknown", 1), kerr.InvalidRequest)
	for i, entity := range []quotaEntity{{{Type: "client-id"}}, aliceEntity, {aliceEntity[0], {Type: "client-id"}}, {{Type: "user"}}} {
		h.want(h.setQuota(entity, key, float64(1+i)))
	}
	h.restart()
	type filter = []kmsg.DescribeClientQuotasRequestComponent
	for want, req := range map[string]*kmsg.DescribeClientQuotasRequest{
		"1234": {},
		"23":   {Components: filter{{EntityType: "user", Match: new("alice")}}},
		"24":   {Components: filter{{EntityType: "user", MatchType: kmsg.QuotasMatchTypeAny}}, Strict: true},
		"13":   {Components: filter{{EntityType: "client-id", MatchType: kmsg.QuotasMatchTypeDefault}}},
	} {
		got := ""
		for _, e := range h.call(req).(*kmsg.DescribeClientQuotasResponse).Entries {
			got += fmt.Sprint(e.Values[0].Value)
		}
		if got != want {
			t.Errorf("%+v: got quotas %s, want %s", req, got, want)
		}
	}
}

func TestAPIVersionsBeforeAuthenticationIsFree(t *testing.T) {
	h := newSecuredHost(t)
	h.want(h.setQuota(quotaEntity{{Type: "client-id", Name: new("app")}}, "request_percentage", 0.0001))
	req := &kmsg.ApiVersionsRequest{}
	if h.send(wire.Request{Body: req, ClientID: "app"})(); h.mute != 0 {
		t.Errorf("an anonymous client is muted for %v", h.mute)
	}
	if h.as("alice", req); h.mute == 0 {
		t.Error("an authenticated client is not throttled")
	}
}

func TestIPQuotasAreValidatedAndStored(t *testing.T) {
	const key = "connection_creation_rate"
	h, ip := newSecuredHost(t), quotaEntity{{Type: "ip", Name: new("::1")}}
	for _, value := range []float64{0, -1, 1.5, 1 << 31, math.NaN()} {
		h.want(h.setQuota(ip, key, value), kerr.InvalidRequest)
	}
	for _, entity := range []quotaEntity{aliceEntity, {ip[0], aliceEntity[0]}, {{Type: "ip", Name: new("host")}}} {
		h.want(h.setQuota(entity, key, 1), kerr.InvalidRequest)
	}
	h.want(h.setQuota(ip, key, 5))
	h.want(h.setQuota(quotaEntity{{Type: "ip"}}, key, 7))
	h.restart()
	filter := []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "ip", Match: ip[0].Name}}
	got := h.call(&kmsg.DescribeClientQuotasRequest{Components: filter}).(*kmsg.DescribeClientQuotasResponse).Entries
	if len(got) != 1 || got[0].Values[0].Value != 5 {
		t.Errorf("described %v", got)
	}
}
