package metrics

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/tcp"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
)

// This file writes the metrics of connections, authentication, certificates, ACLs and quotas.

// writeListeners writes one series per listener name, summed over the sockets that share the name.
func writeListeners(w *writer, stats []tcp.ListenerStats) {
	const prefix = "kafka_server_socket_server_metrics_"
	type listener = tcp.ListenerStats
	slices.SortFunc(stats, func(a, b listener) int { return cmp.Compare(a.Name, b.Name) })
	var all rows[[]listener] // one row per name, holding its sockets
	for i, l := range stats {
		if i == 0 || l.Name != stats[i-1].Name {
			all.add(label("listener", l.Name), nil)
		}
		last := &all[len(all)-1]
		last.item = append(last.item, l)
	}
	sum := func(w *writer, value func(listener) int64) {
		all.write(w, func(sockets []listener) (total int64) {
			for _, l := range sockets {
				total += value(l)
			}
			return total
		})
	}
	sum(w.gauge(prefix+"connection_count", "Open inbound connections."), func(l listener) int64 { return l.Open })
	sum(w.counter(prefix+"connection_creation_total", "Accepted connections."), func(l listener) int64 { return l.Accepted })
	sum(w.counter("pawl_connections_rejected_total", "Connections rejected by a limit."), func(l listener) int64 { return l.Rejected })
	sum(w.counter(prefix+"successful_authentication_total", "Completed TLS or SASL handshakes."),
		func(l listener) int64 { return l.Authenticated })
	sum(w.counter(prefix+"successful_reauthentication_total", "Renewed SASL sessions."), func(l listener) int64 { return l.Reauthenticated })
	sum(w.counter(prefix+"failed_authentication_total", "Connections closed after a failed handshake or an expired session."),
		func(l listener) int64 { return l.Failed })
}

func writeRemedies(w *writer) {
	write := func(w *writer, counters []*remedy.Counter) {
		for _, c := range counters {
			w.writeInt(label("reason", c.Reason), c.Load())
		}
	}
	write(w.counter("pawl_connections_closed_total", "Client connections that the node has closed."), remedy.Closes)
	write(w.counter("pawl_client_waits_total", "Times that a limit has held back clients."), remedy.Waits)
}

func writeCertificates(w *writer, certificates []security.Certificate) {
	var stores rows[security.Certificate]
	for _, c := range certificates {
		stores.add(label("listener", c.Listener).and(label("store", c.Store)), c)
	}
	stores.write(w.gauge("pawl_certificate_expiry_timestamp_seconds", "When a key's chain, or the last trusted certificate, expires."),
		func(c security.Certificate) int64 { return c.NotAfter.Unix() })
	stores.write(w.gauge("pawl_certificate_reload_failed", "1 if a changed store cannot be loaded, so that the previous one is in use."),
		func(c security.Certificate) int64 { return boolToInt(c.ReloadError != "") })
}

func writeAccess(w *writer, a telemetry.Access) {
	w.counter("pawl_authorization_denials_total", "Requests and partition reads that ACLs denied.").writeInt("", a.Denied)
	w.counter("pawl_throttled_responses_total", "Responses throttled by a client quota.")
	for _, t := range a.Throttled {
		w.writeInt(label("quota", t.Quota), t.Responses)
	}
	w.counter("pawl_throttle_seconds_total", "Throttle time imposed by a client quota.")
	for _, t := range a.Throttled {
		w.writeFloat(label("quota", t.Quota), float64(t.Millis)/1000)
	}
}
