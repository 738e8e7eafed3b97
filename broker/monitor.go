package broker

import (
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/internal/monitoring/monitor"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/predict"
	"github.com/pawlbroker/pawl/broker/wire"
)

// joinReportDelay is how long a starting node waits for a controller before it reports that
// there is none.
const joinReportDelay = 5 * time.Second

func init() { handle(handleHealthReport) }

func handleHealthReport(n *Node, _ *Request, req *wire.HealthReport) {
	if n.phase == recovering || n.phase >= stopping {
		return
	}
	if !req.Reply {
		n.send(req.Node, &wire.HealthReport{Node: n.cfg.ID, Reply: true, SentAt: req.SentAt})
	}
	if n.monitor != nil {
		n.monitor.Receive(req, n.env.Clock.Now(), int64(n.env.Clock.Wall()))
	}
}

func (n *Node) startMonitor(clean bool) {
	cfg := monitor.Config{
		Options: n.cfg.Monitor, Node: n.cfg.ID, Interval: n.cfg.millis("pawl.monitor.interval.ms"), Broker: n.cfg.Broker, DataDir: n.cfg.DataDir,
	}
	if cfg.Enabled && cfg.Interval > 0 {
		n.monitor = monitor.New(cfg, clean, n.env.Clock.Now(), int64(n.env.Clock.Wall()))
		n.reportDegradation() // a restart must not end a demotion
	}
}

func (n *Node) reportDegradation() { n.cluster.member.SetDegraded(n.monitor.Predictor().Degraded()) }

// Predictor returns the node's predictor for inspection, or nil if no monitor is running.
func (n *Node) Predictor() *predict.Predictor {
	if n.monitor == nil {
		return nil
	}
	return n.monitor.Predictor()
}

func (n *Node) monitorInput() monitor.Input {
	now := n.env.Clock.Now()
	return monitor.Input{Now: now, Sample: n.Sample, Quorum: n.Quorum().Status(now), QuorumID: n.Quorum().ID(), Loss: n.cluster.office.Outsiders().Loss(now)}
}

func (n *Node) nextMonitorTick() clock.Instant {
	if n.monitor == nil || n.phase >= stopping {
		return clock.Never
	}
	return n.monitor.NextTick()
}

func (n *Node) wakeMonitor() {
	if n.env.Clock.Now() < n.nextMonitorTick() {
		return
	}
	out, messages := n.monitor.Tick(n.monitorInput())
	for _, m := range messages {
		n.send(m.To, m.Req)
	}
	n.publish(out)
	n.reportDegradation()
	if n.phase == joining { // health requests may have waited long enough
		deferred := n.deferred
		n.deferred = nil
		for _, r := range deferred {
			n.request(r)
		}
	}
}

// monitorApplied reports changes of the metadata, except those that a starting node replays.
func (n *Node) monitorApplied(deltas []metadata.Delta) {
	if n.monitor != nil && n.cluster.partitionsOpen {
		n.monitor.Applied(n.Image(), deltas, n.Leader(), int64(n.env.Clock.Wall()))
	}
}

func (n *Node) stopMonitor() {
	if n.monitor != nil {
		n.publish(n.monitor.Stop(n.monitorInput()))
	}
}

func (n *Node) publish(out *health.Output) {
	for _, e := range out.Events {
		if e.Kind == "alert" && out.Status.Notifier == int32(n.cfg.ID) {
			n.log(slog.LevelInfo, "alert state changed", slog.String("resource", e.Name()), slog.String("alert", e.Text))
		}
	}
	if n.env.Monitored != nil {
		n.env.Monitored(out)
	}
}

// servedBeforeJoin reports whether r is a health request to a node that cannot finish starting
// because there is no controller. Such a request is not deferred.
func (n *Node) servedBeforeJoin(r *Request) bool {
	return health.IsRequest(r.Body) && n.cannotJoin()
}

// cannotJoin reports whether a starting node with a monitor has given up on finding a controller soon.
func (n *Node) cannotJoin() bool {
	now := n.env.Clock.Now()
	return n.monitor != nil && n.Leader() == metadata.NoNode && (now.Sub(n.meters.started) >= joinReportDelay || n.cluster.office.Outsiders().Loss(now) != nil)
}

// Forecasts returns the latest forecasts of all nodes that report.
func (n *Node) Forecasts() []predict.Forecast {
	if n.monitor == nil {
		return nil
	}
	return n.monitor.Forecasts(n.env.Clock.Now())
}
