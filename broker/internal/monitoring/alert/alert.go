// Package alert is the state machine that turns problems into alerts and notifications.
//
// Every node evaluates the rules, so that any of them can list the alerts. Only the elected
// notifier appends to the notification log, which all nodes replicate. A new notifier
// therefore neither repeats nor loses the notifications of the previous one.
package alert

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/health"
)

const (
	// maxPerRule bounds the pending and firing alerts of a rule.
	maxPerRule = 20
	// listResolvedMs is how long a resolved alert is listed and announced.
	listResolvedMs = 15 * 60_000
	// RetryMs is how long the notification of a resolved alert awaits delivery.
	RetryMs = 24 * 3600_000
)

// Input is the input of one evaluation.
type Input struct {
	Wall      int64 // milliseconds since 1970
	ElapsedMs int64 // monotonic, since the last evaluation
	Rules     []health.Rule
	Silences  []health.Silence // that have not expired
	// Active has the Problem and Count of each alert whose condition holds.
	Active []health.Alert
	// Inhibitor returns the key of another alert that explains the given one, or that makes its
	// condition unknown; otherwise "". An inhibited alert neither fires nor resolves.
	Inhibitor func(a *health.Alert) string
	Notifier  bool // this node is the elected notifier
}

// Manager holds a node's alerts and its copy of the notification log.
type Manager struct {
	alerts      map[string]*tracked // by health.Alert.Key
	log         notificationLog     // the latest notification of each alert
	transitions []health.Alert      // the alerts that have fired or resolved since Evaluate last returned
}

// tracked is an alert with the state that decides when it fires or resolves.
type tracked struct {
	health.Alert
	active bool // the condition held at the last evaluation
	// heldMs is the time since active last changed, not counting the time for which the alert was
	// inhibited. For a resolved alert it is the time since it resolved.
	heldMs int64
}

// NewManager returns a manager that continues from a saved log.
func NewManager(saved []Entry) *Manager {
	m := &Manager{alerts: map[string]*tracked{}, log: notificationLog{entries: map[string]*Entry{}}}
	m.Merge(saved)
	m.transitions = nil // the previous process has reported them
	return m
}

func (m *Manager) keys() []string { return slices.Sorted(maps.Keys(m.alerts)) }

// Evaluate advances the alerts. It returns those that have fired or resolved since the
// last call.
func (m *Manager) Evaluate(in Input) []health.Alert {
	rules := map[health.Kind]health.Rule{}
	for _, r := range in.Rules {
		rules[r.Kind] = r
	}
	active := m.track(in, rules)
	for _, key := range m.keys() {
		t := m.alerts[key]
		if !m.advance(t, active[key], rules[t.Kind], in) {
			delete(m.alerts, key)
		}
	}
	if in.Notifier {
		m.notify(in.Wall)
	}
	transitions := m.transitions
	m.transitions = nil
	return transitions
}

// track starts or updates the alerts whose conditions hold, and returns their keys. It ignores disabled
// rules, and starts no alert for a rule that already has maxPerRule pending or firing ones.
func (m *Manager) track(in Input, rules map[health.Kind]health.Rule) map[string]bool {
	open, active := map[health.Kind]int{}, map[string]bool{}
	for _, key := range m.keys() {
		if t := m.alerts[key]; t.State != health.Resolved {
			open[t.Kind]++
		}
	}
	for _, a := range in.Active {
		if !rules[a.Kind].Enabled {
			continue
		}
		key := a.Key()
		t := m.alerts[key]
		if t == nil || t.State == health.Resolved {
			if open[a.Kind] >= maxPerRule {
				continue
			}
			open[a.Kind]++
			t = &tracked{Alert: health.Alert{State: health.Pending, StartsAt: in.Wall}}
			m.alerts[key] = t
		}
		t.Problem, t.Count, active[key] = a.Problem, a.Count, true
	}
	return active
}

// advance moves an alert between pending, firing and resolved, and reports whether it is still to be
// listed. active says whether its condition holds now.
//
// A pending alert fires once its condition has held for rule.ForMs, and is dropped if the condition ends
// before that. A firing alert resolves once the condition has been gone for rule.KeepMs, or at once if its
// rule is disabled. A resolved alert is listed for listResolvedMs, or less if there are too many alerts.
func (m *Manager) advance(t *tracked, active bool, rule health.Rule, in Input) bool {
	if t.State == health.Resolved {
		t.heldMs += in.ElapsedMs
		return t.heldMs < listResolvedMs && len(m.alerts) <= maxEntries
	}
	wasInhibited := t.InhibitedBy != ""
	t.InhibitedBy, t.SilencedBy = in.Inhibitor(&t.Alert), ""
	if i := slices.IndexFunc(in.Silences, func(s health.Silence) bool { return s.Matches(&t.Alert) }); i >= 0 {
		t.SilencedBy = in.Silences[i].ID
	}
	if active != t.active {
		t.active, t.heldMs = active, 0
	} else if !wasInhibited && t.InhibitedBy == "" {
		t.heldMs += in.ElapsedMs
	}
	switch {
	case t.State == health.Pending && !active:
		return false
	case !rule.Enabled:
		m.resolve(t, in.Wall)
	case t.InhibitedBy != "": // an inhibited alert keeps its state
	case t.State == health.Pending && t.heldMs >= rule.ForMs:
		t.State = health.Firing
		m.transitions = append(m.transitions, t.Alert)
	case !active && t.heldMs >= rule.KeepMs:
		m.resolve(t, in.Wall)
	}
	return true
}

func (m *Manager) resolve(t *tracked, wall int64) {
	*t = tracked{Alert: resolved(t.Alert, wall)}
	m.transitions = append(m.transitions, t.Alert)
}

func resolved(a health.Alert, wall int64) health.Alert {
	a.State, a.EndsAt = health.Resolved, max(wall, a.StartsAt)
	a.NextStep, a.Evidence, a.SilencedBy, a.InhibitedBy = "", nil, "", ""
	return a
}

// notify appends to the notification log wherever it differs from the alerts. It logs a resolution for each
// entry that says firing although its alert is resolved or gone. It logs a firing alert that the log does
// not have as firing, provided that its condition holds and it is neither silenced nor inhibited.
func (m *Manager) notify(wall int64) {
	for _, key := range m.log.keys() {
		e, t := m.log.entries[key], m.alerts[key]
		if e.State == health.Firing && (t == nil || t.State == health.Resolved) {
			m.log.append(resolved(e.Alert, wall), wall)
		}
	}
	for _, key := range m.keys() {
		e, t := m.log.entries[key], m.alerts[key]
		if t.State == health.Firing && t.active && t.SilencedBy == "" && t.InhibitedBy == "" && (e == nil || e.State == health.Resolved) {
			m.log.append(t.Alert, wall)
		}
	}
}

// Merge adds another node's notification log to this one. An entry that is newer than the local one also
// changes the local alert: it makes the alert fire, or resolves it if it is firing.
func (m *Manager) Merge(entries []Entry) {
	for _, e := range entries[:min(len(entries), maxEntries)] {
		// Skip an entry with an invalid state. log.merge stores any other if it is newer, and reports
		// whether it did.
		if e.State != health.Firing && e.State != health.Resolved || !m.log.merge(e) {
			continue
		}
		t := m.alerts[e.Key()]
		switch firing := t != nil && t.State == health.Firing; {
		case e.State == health.Firing:
			m.alerts[e.Key()] = &tracked{Alert: e.Alert, active: true}
			if !firing {
				m.transitions = append(m.transitions, e.Alert)
			}
		case firing:
			m.resolve(t, e.EndsAt)
		}
	}
}

// Delivered records that the webhook has accepted notifications.
func (m *Manager) Delivered(ids []string) {
	if len(ids) == 0 {
		return
	}
	for _, key := range m.log.keys() {
		if e := m.log.entries[key]; slices.Contains(ids, e.id()) {
			e.Delivered = true
		}
	}
}

// Log returns a copy of the notification log.
func (m *Manager) Log() (entries []Entry) {
	for _, key := range m.log.keys() {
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
	for _, key := range m.log.keys() {
		e, t := m.log.entries[key], m.alerts[key]
		n, firing := e.notification(), e.State == health.Firing
		silenced := firing && t != nil && t.SilencedBy != ""
		if firing && t != nil {
			// Describe the problem as it is now, not as it was when the alert fired. The severity stays,
			// because it is part of the alert's identity in Alertmanager.
			n.Problem, n.Count = t.Problem, t.Count
			n.Severity = e.Severity
		}
		if !e.Delivered && !silenced && (firing || wall-e.EndsAt < RetryMs) {
			undelivered = append(undelivered, n)
		}
		if firing || wall-e.EndsAt < listResolvedMs {
			announced = append(announced, n)
		}
	}
	return undelivered, announced
}

// Alerts lists the firing, pending and recently resolved alerts, critical ones first.
func (m *Manager) Alerts() []health.Alert {
	alerts := make([]health.Alert, 0, len(m.alerts))
	for _, key := range m.keys() {
		alerts = append(alerts, m.alerts[key].Alert)
	}
	slices.SortStableFunc(alerts, func(a, b health.Alert) int { // both orders happen to be alphabetical
		return cmp.Or(cmp.Compare(a.State, b.State), cmp.Compare(a.Severity, b.Severity))
	})
	return alerts
}
