package metrics

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// writeHealth writes the node's view of the cluster's problems and alerts.
func writeHealth(w *writer, s *health.Status) {
	problems := map[health.Kind]int64{}
	alerts := map[labels]int64{}
	for _, p := range slices.Concat(s.Problems, s.Notices) {
		problems[p.Kind] += int64(1 + p.Omitted)
	}
	w.gauge("pawl_health_problems", "Problems and predictions that pawl cluster health lists.")
	for _, r := range s.Rules {
		w.writeInt(label("kind", string(r.Kind)), problems[r.Kind])
	}

	for _, a := range s.Alerts {
		state := string(a.State)
		if a.SilencedBy != "" || a.InhibitedBy != "" {
			state = "suppressed"
		}
		if a.State != health.Resolved {
			key := label("kind", string(a.Kind)).and(label("severity", string(a.Severity))).and(label("state", state))
			alerts[key]++
		}
	}
	w.gauge("pawl_alerts", "Built-in alerts that are pending, firing or suppressed.")
	for _, l := range slices.Sorted(maps.Keys(alerts)) {
		w.writeInt(l, alerts[l])
	}
}
