// Package alert is the state machine that turns problems into alerts and notifications.
//
// Every node evaluates the rules, so that any of them can list the alerts. Only the elected
// notifier appends to the notification log, which all nodes replicate. A new notifier
// therefore neither repeats nor loses the notifications of the previous one.
//
// The notification log has the latest notification about each alert. The receivers are a webhook, which gets each
// notification until it has accepted it, and Alertmanager, to which all current alerts are announced repeatedly.
package alert

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

const (
	// maxAlertsPerRule bounds the pending and firing alerts of a rule. Those of groups without members count separately.
	maxAlertsPerRule = 20
	// resolvedRetentionMs is how long a resolved alert is listed and announced.
	resolvedRetentionMs = 15 * 60_000
	// DeliveryRetryMs is how long the notification of a resolved alert awaits delivery.
	DeliveryRetryMs = 24 * 3600_000
)

// Input is the input of one evaluation.
type Input struct {
	Wall      int64 // milliseconds since 1970
	ElapsedMs int64 // monotonic, since the last evaluation
	Rules     []health.Rule
	Silences  []health.Silence // that have not expired
	// Active has the Problem and Count of each alert whose condition holds.
	Active []health.Alert
	// EmptyGroups are the groups in Active that have no members.
	EmptyGroups map[string]bool
	// Inhibitor returns the key of another alert that explains the given one, or that makes its
	// condition unknown; otherwise "". An inhibited alert neither fires nor resolves.
	Inhibitor  func(a *health.Alert) string
	IsNotifier bool // this node is the elected notifier
}

// Manager holds a node's alerts and its copy of the notification log.
type Manager struct {
	alerts      map[string]*trackedAlert // by health.Alert.Key
	log         notificationLog          // the latest notification of each alert
	transitions []health.Alert           // the alerts that have fired or resolved since Evaluate last returned
}

// trackedAlert is an alert with the state that decides when it fires or resolves.
type trackedAlert struct {
	health.Alert
	active       bool // the condition held at the last evaluation
	ofEmptyGroup bool // its group had no members when the condition last held
	// sinceChangeMs is the time since active last changed, not counting the time for which the alert was
	// inhibited. For a resolved alert it is the time since it resolved.
	sinceChangeMs int64
}

// NewManager returns a manager that continues from a saved log.
func NewManager(saved []Entry) *Manager {
	m := &Manager{alerts: map[string]*trackedAlert{}, log: notificationLog{entries: map[string]*Entry{}}}
	m.Merge(saved)
	m.transitions = nil // the previous process has reported them
	return m
}

func (m *Manager) sortedKeys() []string { return slices.Sorted(maps.Keys(m.alerts)) }

// Evaluate advances the alerts. It returns those that have fired or resolved since the
// last call.
func (m *Manager) Evaluate(in Input) []health.Alert {
	rules := make(map[health.Kind]health.Rule, len(in.Rules))
	for _, r := range in.Rules {
		rules[r.Kind] = r
	}
	activeKeys := m.trackActive(in, rules)
	for _, key := range m.sortedKeys() {
		state := m.alerts[key]
		keep := m.advance(state, activeKeys[key], rules[state.Kind], in)
		if !keep {
			delete(m.alerts, key)
		}
	}
	if in.IsNotifier {
		m.logNotifications(in.Wall)
	}
	transitions := m.transitions
	m.transitions = nil
	return transitions
}

// trackActive starts or updates the alerts whose conditions hold, and returns their keys. It ignores disabled
// rules, and starts no alert for a rule that already has maxAlertsPerRule pending or firing ones.
func (m *Manager) trackActive(in Input, rules map[health.Kind]health.Rule) map[string]bool {
	type quota struct {
		kind         health.Kind
		ofEmptyGroup bool
	}
	unresolved := map[quota]int{}
	activeKeys := map[string]bool{}
	for _, key := range m.sortedKeys() {
		if state := m.alerts[key]; state.State != health.Resolved {
			unresolved[quota{state.Kind, state.ofEmptyGroup}]++
		}
	}
	for _, a := range in.Active {
		if !rules[a.Kind].Enabled {
			continue
		}
		key := a.Key()
		state := m.alerts[key]
		if state == nil || state.State == health.Resolved {
			q := quota{a.Kind, in.EmptyGroups[a.Group]}
			if unresolved[q] >= maxAlertsPerRule {
				continue
			}
			unresolved[q]++
			state = &trackedAlert{Alert: health.Alert{State: health.Pending, StartsAt: in.Wall}}
			m.alerts[key] = state
		}
		state.Problem = a.Problem
		state.Count = a.Count
		state.ofEmptyGroup = in.EmptyGroups[a.Group]
		activeKeys[key] = true
	}
	return activeKeys
}

// advance moves an alert between pending, firing and resolved, and reports whether it is still to be
// listed. active says whether its condition holds now.
//
// A pending alert fires once its condition has held for rule.ForMs, and is dropped if the condition ends
// before that. A firing alert resolves once the condition has been gone for rule.KeepMs, or at once if its
// rule is disabled. A resolved alert is listed for resolvedRetentionMs, or less if there are too many alerts.
func (m *Manager) advance(state *trackedAlert, active bool, rule health.Rule, in Input) bool {
	if state.State == health.Resolved {
		state.sinceChangeMs += in.ElapsedMs
		return state.sinceChangeMs < resolvedRetentionMs && len(m.alerts) <= maxEntries
	}
	wasInhibited := state.InhibitedBy != ""
	state.InhibitedBy = in.Inhibitor(&state.Alert)
	state.SilencedBy = ""
	if i := slices.IndexFunc(in.Silences, func(s health.Silence) bool { return s.Matches(&state.Alert) }); i >= 0 {
		state.SilencedBy = in.Silences[i].ID
	}
	if active != state.active {
		state.active = active
		state.sinceChangeMs = 0
	} else if !wasInhibited && state.InhibitedBy == "" {
		state.sinceChangeMs += in.ElapsedMs
	}
	switch {
	case state.State == health.Pending && !active:
		return false
	case !rule.Enabled:
		m.resolve(state, in.Wall)
	case state.InhibitedBy != "": // an inhibited alert keeps its state
	case state.State == health.Pending && state.sinceChangeMs >= rule.ForMs:
		state.State = health.Firing
		m.transitions = append(m.transitions, state.Alert)
	case !active && state.sinceChangeMs >= rule.KeepMs:
		m.resolve(state, in.Wall)
	}
	return true
}

func (m *Manager) resolve(state *trackedAlert, wall int64) {
	*state = trackedAlert{Alert: asResolved(state.Alert, wall)}
	m.transitions = append(m.transitions, state.Alert)
}

func asResolved(a health.Alert, wall int64) health.Alert {
	a.State = health.Resolved
	a.EndsAt = max(wall, a.StartsAt)
	a.NextStep, a.Steps = "", nil
	a.Evidence = nil
	a.SilencedBy = ""
	a.InhibitedBy = ""
	return a
}

// logNotifications appends to the notification log wherever it differs from the alerts. It logs a resolution for each
// entry that says firing although its alert is resolved or gone. It logs a firing alert that the log does
// not have as firing, provided that its condition holds and it is neither silenced nor inhibited.
func (m *Manager) logNotifications(wall int64) {
	for _, key := range m.log.sortedKeys() {
		entry, state := m.log.entries[key], m.alerts[key]
		if entry.State == health.Firing && (state == nil || state.State == health.Resolved) {
			m.log.append(asResolved(entry.Alert, wall), wall)
		}
	}
	for _, key := range m.sortedKeys() {
		entry, state := m.log.entries[key], m.alerts[key]
		suppressed := state.SilencedBy != "" || state.InhibitedBy != ""
		notLoggedAsFiring := entry == nil || entry.State == health.Resolved
		if state.State == health.Firing && state.active && !suppressed && notLoggedAsFiring {
			m.log.append(state.Alert, wall)
		}
	}
}

// Merge adds another node's notification log to this one. An entry that is newer than the local one also
// changes the local alert: it makes the alert fire, or resolves it if it is firing.
func (m *Manager) Merge(entries []Entry) {
	for _, entry := range entries[:min(len(entries), maxEntries)] {
		if entry.State != health.Firing && entry.State != health.Resolved {
			continue // invalid
		}
		isNewer := m.log.merge(entry)
		if !isNewer {
			continue
		}
		state := m.alerts[entry.Key()]
		firing := state != nil && state.State == health.Firing
		switch {
		case entry.State == health.Firing:
			m.alerts[entry.Key()] = &trackedAlert{Alert: entry.Alert, active: true}
			if !firing {
				m.transitions = append(m.transitions, entry.Alert)
			}
		case firing:
			m.resolve(state, entry.EndsAt)
		}
	}
}

// MarkDelivered records that the webhook has accepted notifications.
func (m *Manager) MarkDelivered(ids []string) {
	if len(ids) == 0 {
		return
	}
	for _, key := range m.log.sortedKeys() {
		if e := m.log.entries[key]; slices.Contains(ids, e.id()) {
			e.Delivered = true
		}
	}
}

// Log returns a copy of the notification log.
func (m *Manager) Log() (entries []Entry) {
	for _, key := range m.log.sortedKeys() {
		entries = append(entries, *m.log.entries[key])
	}
	return entries
}

// Digest is equal on nodes with the same log, and 0 for an empty one.
func (m *Manager) Digest() uint64 { return m.log.digest() }

// Outbox returns the notifications that the webhook has yet to accept, and those to announce to
// Alertmanager: the firing and recently resolved alerts. An alert that was silenced after it fired stays
// announced, because Alertmanager would otherwise report it as resolved.
func (m *Manager) Outbox(wall int64) (undelivered, announced []health.Notification) {
	for _, key := range m.log.sortedKeys() {
		entry, state := m.log.entries[key], m.alerts[key]
		notification := entry.notification()
		firing := entry.State == health.Firing
		silenced := firing && state != nil && state.SilencedBy != ""
		if firing && state != nil {
			// Describe the problem as it is now, not as it was when the alert fired. The severity stays,
			// because it is part of the alert's identity in Alertmanager.
			notification.Problem, notification.Count = state.Problem, state.Count
			notification.Severity = entry.Severity
		}
		if !entry.Delivered && !silenced && (firing || wall-entry.EndsAt < DeliveryRetryMs) {
			undelivered = append(undelivered, notification)
		}
		if firing || wall-entry.EndsAt < resolvedRetentionMs {
			announced = append(announced, notification)
		}
	}
	return undelivered, announced
}

// Alerts lists the firing, pending and recently resolved alerts, critical ones first.
func (m *Manager) Alerts() []health.Alert {
	alerts := make([]health.Alert, 0, len(m.alerts))
	for _, key := range m.sortedKeys() {
		alerts = append(alerts, m.alerts[key].Alert)
	}
	slices.SortStableFunc(alerts, func(a, b health.Alert) int { // the states and severities sort alphabetically
		return cmp.Or(cmp.Compare(a.State, b.State), cmp.Compare(a.Severity, b.Severity))
	})
	return alerts
}
