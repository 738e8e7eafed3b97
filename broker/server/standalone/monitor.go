package standalone

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/broker/server/internal/history"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/standalone/internal/notify"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file does the I/O for the monitor, the part of the deterministic node that evaluates the cluster's
// health at intervals. Data flows in both directions:
//   - The node passes each evaluation to publish. It goes from there to the senders, which deliver alerts,
//     and to the history, which stores it on disk. Each has its own goroutine, so none can block the event
//     loop or another.
//   - The monitor gets a health.HostReport with what the node cannot observe itself: connections,
//     certificates, failures of the senders and the history, and the notifications that the webhook has
//     accepted.

const (
	// maxUnsavedOutputs is how many evaluations may wait for a slow disk before history is dropped.
	maxUnsavedOutputs = 64
	// historyErrorReportPeriod is how long a failed write of the history stays reported. Saving an evaluation
	// mostly writes nothing and so succeeds, which must not clear the error.
	historyErrorReportPeriod = time.Minute
	maxAlertmanagers         = 8

	webhookKey       = "pawl.alert.webhook.url"
	alertmanagersKey = "pawl.alert.alertmanager.urls"
)

// monitorHost holds the senders, the history and the latest evaluation.
type monitorHost struct {
	node    metadata.NodeID
	log     *slog.Logger
	history *history.Store
	unsaved chan *health.Output // evaluations that wait to be written to history
	senders []*notify.Sender    // one for each alert receiver
	webhook *notify.Sender      // one of senders, or nil
	latest  atomic.Pointer[monitorSnapshot]

	mu     sync.Mutex
	report health.HostReport       // the last one posted, without Delivered
	limits []func() []health.Limit // see Broker.WatchLimits
}

type monitorSnapshot struct {
	status    *health.Status
	forecasts []predict.Forecast
}

// ClusterHealth returns the node's latest evaluation of the cluster. Its At is 0 before the
// first one, and if the monitor is off.
func (b *Broker) ClusterHealth() *health.Status { return b.monitor.latest.Load().status }

// Forecasts returns the latest forecasts of all nodes. They must not be modified.
func (b *Broker) Forecasts() []predict.Forecast { return b.monitor.latest.Load().forecasts }

// History returns this node's record of the cluster's series and events.
func (b *Broker) History() *history.Store { return b.monitor.history }

// WatchLimits adds the limits of a service to the node's health checks, which call sample at every
// interval. It must not block.
func (b *Broker) WatchLimits(sample func() []health.Limit) {
	b.monitor.mu.Lock()
	defer b.monitor.mu.Unlock()
	b.monitor.limits = append(b.monitor.limits, sample)
}

// newMonitorHost opens the history in files and creates the alert senders. It also enables the monitor in
// cfg.Monitor, with the state that the previous process saved.
func newMonitorHost(cfg *broker.Config, files vfs.FS, log *slog.Logger) (*monitorHost, error) {
	maxBytes := cfg.Broker.Int("pawl.history.max.bytes")
	if space, err := vfs.SpaceOf(files); err == nil {
		maxBytes = min(maxBytes, space.Total/128) // a small share of a small disk
	}
	m := &monitorHost{node: cfg.ID, log: log, history: history.New(files, maxBytes), unsaved: make(chan *health.Output, maxUnsavedOutputs)}
	m.latest.Store(&monitorSnapshot{status: &health.Status{
		Node: int32(cfg.ID), Controller: -1, Notifier: -1, Nodes: []health.Node{}, Problems: []health.Problem{}, Notices: []health.Problem{},
		Alerts: []health.Alert{}, Silences: []health.Silence{}, Rules: []health.Rule{},
	}})
	if err := m.addSenders(cfg); err != nil {
		return nil, err
	}
	cfg.Monitor = health.Options{Enabled: true, HasReceivers: len(m.senders) > 0, State: m.history.LoadState()}
	return m, nil
}

func (m *monitorHost) addSenders(cfg *broker.Config) error {
	if text := cfg.Broker.Text(webhookKey); text != "" {
		u, err := notify.ParseURL(text)
		if err != nil {
			return fmt.Errorf("%w: %s: %w", metadata.ErrInvalidConfig, webhookKey, err)
		}
		m.webhook = notify.Webhook(u, cfg.ClusterID, int32(cfg.ID), m.log)
		m.senders = append(m.senders, m.webhook)
	}
	for i, text := range strings.Fields(strings.ReplaceAll(cfg.Broker.Text(alertmanagersKey), ",", " ")) {
		u, err := notify.ParseURL(text)
		if i == maxAlertmanagers {
			err = fmt.Errorf("want at most %d URLs", maxAlertmanagers)
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", metadata.ErrInvalidConfig, alertmanagersKey, err)
		}
		m.senders = append(m.senders, notify.Alertmanager(u, cfg.ClusterID, m.log))
	}
	if len(m.senders) > 0 && cfg.Broker.Int("pawl.monitor.interval.ms") == 0 {
		return fmt.Errorf("%w: an alert receiver is set, but pawl.monitor.interval.ms=0 turns alerts off", metadata.ErrInvalidConfig)
	}
	return nil
}

// publish hands a monitor evaluation to readers, alert senders and the history writer. It runs on the event
// loop and never blocks: history is dropped if the writer is behind.
func (m *monitorHost) publish(out *health.Output, forecasts []predict.Forecast) {
	m.latest.Store(&monitorSnapshot{out.Status, forecasts})
	for _, s := range m.senders {
		s.Update(out)
	}
	select {
	case m.unsaved <- &health.Output{Rows: out.Rows, Events: out.Events, Usage: out.Usage, State: out.State}:
	default:
	}
}

// run starts the senders, and then saves each evaluation to the history and updates the HostReport. It ends
// with ctx. It closes m.unsaved then, so publish must not be called once ctx has ended. post passes events to
// the node, and inspect returns the connections and certificates for the report.
func (m *monitorHost) run(ctx context.Context, post func(...broker.Event), inspect func() health.HostReport) {
	var senders sync.WaitGroup
	defer senders.Wait()
	for _, s := range m.senders {
		// The monitor repeats a webhook notification until a report confirms it. Alertmanager is refreshed
		// regularly instead, and needs no confirmation.
		var delivered func([]string)
		if s == m.webhook {
			delivered = func(ids []string) { m.updateReport(post, func(r *health.HostReport) { r.Delivered = ids }) }
		}
		senders.Go(func() { s.Run(ctx, delivered) })
	}
	context.AfterFunc(ctx, func() { close(m.unsaved) })
	var historyErr error
	var failedAt time.Time
	for out := range m.unsaved {
		if err := m.save(out); err != nil {
			if historyErr == nil {
				m.log.Warn("cannot write the monitoring history", slog.Any("err", err))
			}
			historyErr = err
			failedAt = time.Now()
		} else if time.Since(failedAt) > historyErrorReportPeriod {
			historyErr = nil
		}
		next := inspect()
		next.Problems = append(next.Problems, m.failures(historyErr)...)
		m.updateReport(post, func(r *health.HostReport) {
			*r = next
			for _, sample := range m.limits {
				r.Limits = append(r.Limits, sample()...)
			}
		})
	}
	m.history.Flush() // an error loses the last 10 s of the series
}

func (m *monitorHost) save(out *health.Output) error {
	m.history.AppendUsage(out.Usage)
	err := m.history.Append(out.Rows, out.Events)
	if out.State != nil {
		if err := m.history.SaveState(out.State); err != nil {
			return err
		}
	}
	return err
}

func (m *monitorHost) failures(historyErr error) (problems []health.Problem) {
	if historyErr != nil {
		problems = append(problems, health.Problem{Kind: health.MonitoringFailure, Text: "the history is not being written", Cause: historyErr.Error(),
			NextStep: "check the free space and the permissions of the history directory; it is safe to delete"})
	}
	for _, s := range m.senders {
		if err := s.Err(); err != nil {
			problems = append(problems, health.Problem{Kind: health.MonitoringFailure, Text: "alerts are not being delivered", Cause: err.Error(),
				NextStep: "check the receiver and its URL; delivery is retried"})
		}
	}
	return problems
}

// updateReport applies change to the HostReport, and sends the report to the node if it differs from the previous
// one. It is sent as an event, so that a recording of the node's events includes it.
func (m *monitorHost) updateReport(post func(...broker.Event), change func(*health.HostReport)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.report
	change(&next)
	if reflect.DeepEqual(next, m.report) {
		return
	}
	// The report takes the form of a request that the node receives from itself.
	payload, _ := json.Marshal(next) // cannot fail for this type
	post(broker.Request{Request: wire.Request{Peer: m.node, Body: &wire.HealthReport{Node: m.node, Payload: payload}}})
	m.report = next
	m.report.Delivered = nil // each delivery is reported once
}

// hostReport returns the state of the links, connections and event loop, and the expiry and reload errors of the certificates.
func (b *Broker) hostReport() (r health.HostReport) {
	r.Links = b.links.report()
	b.reportConnections(&r)
	r.Problems = append(r.Problems, stallingLoop(b.host.SlowSteps(), time.Now())...)
	if b.peers.client != nil {
		r.PeerFailures = b.peers.client.Failures()
	}
	if b.security.OpenPeerPort != nil {
		r.Problems = append(r.Problems, health.Problem{Kind: health.Unprotected,
			Text: "anyone who reaches its peer port can join the cluster and read all records", Cause: "clients must log in, but nodes need not",
			NextStep: "add CONTROLLER:SSL to listener.security.protocol.map in the steps of \"Securing a running cluster\" " +
				"(docs/operations/security.md), or CONTROLLER:PLAINTEXT to accept that"})
	}
	stores := b.Security().Certificates()
	for i, c := range stores {
		store := fmt.Sprintf("the %s of listener %s", c.Store, c.Listener)
		isSame := func(other security.Certificate) bool {
			return other.Subject == c.Subject && other.NotAfter.Equal(c.NotAfter)
		}
		if !slices.ContainsFunc(stores[:i], isSame) { // listeners often share a certificate
			r.Certificates = append(r.Certificates, health.Certificate{
				Name:      fmt.Sprintf("%q in %s", c.Subject, store),
				NotAfter:  c.NotAfter.UnixMilli(),
				NotBefore: c.NotBefore.UnixMilli(),
			})
		}
		if c.ReloadError != "" {
			r.Problems = append(r.Problems, health.Problem{Kind: health.CertificateExpiry, Text: store + " cannot be reloaded", Cause: c.ReloadError,
				NextStep: "correct the file before the next restart; this listener still uses its previous content, but others that share the file may use the new one"})
		}
	}
	return r
}
