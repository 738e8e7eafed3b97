package metrics

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// This file writes the request counts, sizes, latencies and errors of each API.

// privateAPIs names the APIs that only pawl's nodes use, which kmsg does not know.
var privateAPIs = map[kmsg.Key]string{
	api.PeerHello: "PeerHello", api.QuorumMessages: "QuorumMessages", api.Progress: "Progress", api.LeaderCheck: "LeaderCheck",
	api.HealthReport: "HealthReport", api.Repair: "Repair", api.AlterRemoteLog: "AlterRemoteLog",
}

func apiName(key int16) string {
	if name, ok := privateAPIs[kmsg.Key(key)]; ok {
		return name
	}
	if kmsg.RequestForKey(key) == nil {
		return strconv.Itoa(int(key))
	}
	return kmsg.NameForKey(key)
}

func errorName(code int16) string {
	if code == kerr.NotLeaderForPartition.Code {
		return "NOT_LEADER_OR_FOLLOWER" // kerr has its former name
	}
	if err := kerr.TypedErrorForCode(code); err != nil && err.Code == code {
		return err.Message
	}
	return strconv.Itoa(int(code))
}

func writeRequests(w *writer, requests []telemetry.Request) {
	var apis rows[telemetry.Request]
	for _, r := range requests {
		source := "client"
		if r.FromPeer {
			source = "broker"
		}
		apis.add(label("api", apiName(r.Key)).and(label("source", source)), r)
	}
	apis.write(w.counter("pawl_requests_total", "Requests received. Kafka: RequestsPerSec."),
		func(r telemetry.Request) int64 { return r.Count })
	apis.write(w.counter("pawl_request_bytes_total", "Bytes of requests received. Kafka: RequestBytes."),
		func(r telemetry.Request) int64 { return r.Bytes })
	w.histogram("pawl_request_duration_seconds", "Time from dispatch to response. Kafka: LocalTimeMs plus RemoteTimeMs.")
	for _, a := range apis {
		if a.item.Latency.Count > 0 {
			w.writeBuckets(a.labels, a.item.Latency)
		}
	}
	w.counter("pawl_request_errors_total", "Error codes in responses, one per failed entry. Kafka: ErrorsPerSec.")
	for _, a := range apis {
		for _, e := range a.item.Errors {
			w.writeInt(a.labels.and(label("error", errorName(e.Code))), e.Count)
		}
	}
}
