package monitor

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// maxRebalanceAgeMillis keeps a group that returns to a partial sample from repeating the events of its history.
const maxRebalanceAgeMillis = 60_000

// rebalanceTracker turns the rebalances of this coordinator's groups into events.
type rebalanceTracker struct {
	latest map[string]wire.Rebalance // by group, at the last tick
}

// observe returns an event for each rebalance since the last call. It returns at most maxEventsPerKind, and
// reserves the last of those for a count of the omitted rebalances.
func (t *rebalanceTracker) observe(s *telemetry.Sample) (events []health.Event) {
	latest := map[string]wire.Rebalance{}
	omitted := 0
	isPartial := len(s.Groups) < s.GroupCounts.Total
	for _, g := range s.Groups {
		if len(g.Rebalances) == 0 {
			continue
		}
		latest[g.ID] = g.Rebalances[len(g.Rebalances)-1]
		// g.Rebalances is the group's recent history, oldest first. Start after the last rebalance that the
		// previous call saw. If that is not in the list, Index returns -1 and all are new.
		lastSeen := slices.Index(g.Rebalances, t.latest[g.ID])
		for _, r := range g.Rebalances[lastSeen+1:] {
			if isPartial && lastSeen < 0 && r.At < s.WallMillis-maxRebalanceAgeMillis {
				continue
			}
			if len(events) == maxEventsPerKind-1 {
				omitted++
				continue
			}
			text := fmt.Sprintf("rebalance after generation %d: %s", r.Generation, truncateName(r.Reason))
			if r.Client != "" {
				text += fmt.Sprintf(" (client %q)", truncateName(r.Client))
			}
			events = append(events, health.Event{Kind: "rebalance", Resource: health.Resource{Group: truncateName(g.ID)}, Text: text})
		}
	}
	t.latest = latest
	if omitted > 0 {
		events = append(events, health.Event{Kind: "rebalance", Text: fmt.Sprintf("%d more rebalance events", omitted)})
	}
	return events
}
