package scenario

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const checkOneAlert = "a node's outage is one alert"

// notifierOutage stops the notifier, the node that is elected to send alerts. Another node must report that
// exactly once, without an alert for each consequence, and resolve it when the node is back.
func notifierOutage(e *env) {
	// Run in a quarter of the runs whose cluster is healthy and keeps its quorum without one node.
	if e.LivenessWaived() || !e.AllServing() {
		return
	}
	if len(e.Machines[0].Voters()) < 3 {
		return
	}
	if !e.runs(swarm.NotifierOutage, kernel.Percent(e.Kernel.Stream("notifier outage"), 25)) {
		return
	}

	quiet := func() bool { return alertsQuiet(e) }
	if !awaitAlerts(e, "alerts about nodes remain after the faults, or there is no notifier", quiet) {
		return
	}

	notifier := e.Machine(metadata.NodeID(e.Machines[0].Monitor.Status.Notifier))
	firstNotification := len(e.Notifications)
	// sent counts the webhook's notifications since the outage began that are about the notifier or no node.
	sent := func(kind health.Kind, state health.State) (count int) {
		for _, n := range e.Notifications[firstNotification:] {
			if n.Kind == kind && n.State == state && (n.Node == nil || *n.Node == int32(notifier.NodeID())) {
				count++
			}
		}
		return count
	}
	e.Count("notifier stopped")
	notifier.HeldDown = true // no new process starts until ReleaseHold
	notifier.Shutdown()
	fired := awaitAlerts(e, "no alert about "+notifier.Name, func() bool {
		return notifier.Node == nil && sent(health.NodeFenced, health.Firing) > 0
	})
	if n := sent(health.VoterSilent, health.Firing); fired && n > 0 {
		e.Check.Violate(checkOneAlert, "%s was also reported as a silent voter", notifier.Name)
	}

	notifier.ReleaseHold()
	e.AwaitConvergence()
	if !fired || !awaitAlerts(e, "the alert about "+notifier.Name+" is not resolved", quiet) {
		return
	}
	firing := sent(health.NodeFenced, health.Firing)
	resolved := sent(health.NodeFenced, health.Resolved)
	if firing != 1 || resolved != 1 {
		e.Check.Violate(checkOneAlert, "the alert about %s fired %d times and was resolved %d times", notifier.Name, firing, resolved)
	}
}

// awaitAlerts runs the simulation until done is true, and returns whether the scenario should continue. A timeout is
// reported as a violation with the text what, which ends the run, so the result is then false. The result is also
// false, without a violation, if faults have destroyed so much that progress cannot be required (LivenessWaived).
func awaitAlerts(e *env, what string, done func() bool) bool {
	inTime := e.RunUntil(cluster.HealLimit, e.RateLimited(done))
	if !inTime && !e.Ended() && !e.LivenessWaived() {
		e.Check.Violate(checkOneAlert, "%s", what)
	}
	return !e.Ended() && !e.LivenessWaived()
}

// alertsQuiet reports whether all nodes run and agree on a notifier, no alert about an outage is open, and no
// notification is undelivered. Machine.Monitor is the latest output of a node's health monitor.
func alertsQuiet(e *env) bool {
	isOpenOutage := func(a health.Alert) bool {
		return a.State != health.Resolved && (a.Kind == health.NoController || a.Kind == health.NodeFenced || a.Kind == health.VoterSilent)
	}
	for _, m := range e.Machines {
		if m.Node == nil || m.Monitor == nil {
			return false
		}
		status := m.Monitor.Status
		if status.Notifier < 0 || status.Notifier != e.Machines[0].Monitor.Status.Notifier {
			return false
		}
		if len(m.Monitor.Undelivered) > 0 || slices.ContainsFunc(status.Alerts, isOpenOutage) {
			return false
		}
	}
	return true
}
