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
	"github.com/pawlbroker/pawl/storage"
)

// This file connects the node to its monitor, which exchanges health reports with the other nodes,
// evaluates alerts, and runs the predictor that forecasts failures.

// joinReportDelay is how long a starting node waits for a controller before it reports that
// there is none.
const joinReportDelay = 5 * time.Second

func init() { registerHandler(handleHealthReport) }

// handleHealthReport passes another node's report to the monitor. Unless the report is itself a reply,
// it first echoes the send time, from which the sender measures the round trip.
func handleHealthReport(n *Node, _ *Request, req *wire.HealthReport) {
	if n.phase == recovering || n.phase >= stopping {
		return
	}
	if !req.Reply {
		n.sendOneWay(req.Node, &wire.HealthReport{Node: n.cfg.ID, Reply: true, SentAt: req.SentAt})
	}
	if n.monitor != nil {
		n.monitor.Receive(req, n.env.Clock.Now(), int64(n.env.Clock.Wall()))
	}
}

// startMonitor creates the monitor if it is enabled. clean says whether the last shutdown was clean.
func (n *Node) startMonitor(clean bool) {
	cfg := monitor.Config{
		Options:   n.cfg.Monitor,
		Node:      n.cfg.ID,
		ClusterID: n.cfg.ClusterID,
		Interval:  n.cfg.duration("pawl.monitor.interval.ms"),
		Broker:    n.cfg.Broker,
		DataDir:   n.cfg.DataDir,

		Progress: n.consumerProgress,
	}
	if cfg.Enabled && cfg.Interval > 0 {
		n.monitor = monitor.New(cfg, clean, n.env.Clock.Now(), int64(n.env.Clock.Wall()))
		n.partitionTable.SetLastPositions(n.monitor.LastPosition)
		n.reportDegradation() // a restart must not end a demotion
	}
}

// consumerProgress implements monitor.Config.Progress.
func (n *Node) consumerProgress(topic string, index int32, consumer uint64) (fetched, highWatermark int64) {
	t, ok := n.Image().Topic(topic)
	if !ok {
		return 0, 0
	}
	id := storage.LogID{Topic: t.ID, Partition: index}
	g, _ := n.partitionTable.Glance(id)
	return n.partitionTable.FetchOffset(consumer, id), int64(g.HighWatermark)
}

// reportDegradation passes on, for the next heartbeat, whether the predictor finds this node degraded.
// The controller may then demote the node, that is, move leadership away from it.
func (n *Node) reportDegradation() {
	n.cluster.membership.SetDegraded(n.monitor.Predictor().Degraded())
}

// Predictor returns the node's predictor for inspection, or nil if no monitor is running.
func (n *Node) Predictor() *predict.Predictor {
	if n.monitor == nil {
		return nil
	}
	return n.monitor.Predictor()
}

// monitorInput describes the node to the monitor. Loss is set if voters have lost their data directories.
// That is known from Outsiders, the nodes that have been in contact without being members of the quorum.
func (n *Node) monitorInput() monitor.Input {
	now := n.env.Clock.Now()
	return monitor.Input{
		Now:      now,
		Sample:   n.sampleForMonitor,
		Quorum:   n.Quorum().Status(now),
		QuorumID: n.Quorum().ID(),
		Loss:     n.cluster.controller.Outsiders().Loss(now),
	}
}

func (n *Node) nextMonitorTick() clock.Instant {
	if n.monitor == nil || n.phase >= stopping {
		return clock.Never
	}
	return min(n.monitor.NextTick(), n.census.nextWake())
}

// wakeMonitor runs the monitor's periodic evaluation if it is due, and sends the resulting health reports.
func (n *Node) wakeMonitor() {
	if n.env.Clock.Now() < n.nextMonitorTick() {
		return
	}
	isTick := n.env.Clock.Now() >= n.monitor.NextTick()
	if n.advanceCensus(isTick); !isTick {
		return
	}
	wasStalled := n.monitor.Stall() != ""
	out, messages := n.monitor.Tick(n.monitorInput())
	if stall := n.monitor.Stall(); stall != "" && !wasStalled {
		n.log(slog.LevelWarn, "disk stalled", slog.String("err", stall))
	}
	for _, m := range messages {
		n.sendOneWay(m.To, m.Req)
	}
	n.publishMonitorOutput(out)
	n.reportDegradation()
	if n.phase == joining { // retry deferred requests, since mayServeBeforeJoin may now admit some
		n.retryDeferredRequests()
	}
}

// monitorApplied passes metadata changes to the monitor, except those that a starting node replays.
func (n *Node) monitorApplied(deltas []metadata.Delta) {
	if n.monitor != nil && n.cluster.partitionsOpen {
		n.monitor.MetadataApplied(n.Image(), deltas, n.Leader(), int64(n.env.Clock.Wall()))
	}
}

func (n *Node) stopMonitor() {
	if n.monitor != nil {
		n.publishMonitorOutput(n.monitor.Stop(n.monitorInput()))
	}
}

// publishMonitorOutput passes the monitor's output to the host. Alert changes are logged only by the notifier, the
// one node that sends the cluster's notifications.
func (n *Node) publishMonitorOutput(out *health.Output) {
	for _, e := range out.Events {
		if e.Kind == "alert" && out.Status.Notifier == int32(n.cfg.ID) {
			n.log(slog.LevelInfo, "alert state changed", slog.String("resource", e.Name()), slog.String("alert", e.Text))
		}
	}
	if n.env.Monitored != nil {
		n.env.Monitored(out)
	}
}

// mayServeBeforeJoin reports whether r is a health request to a node that cannot finish starting
// because there is no controller. Such a request is not deferred.
func (n *Node) mayServeBeforeJoin(r *Request) bool {
	return health.IsRequest(r.Body) && n.cannotJoin()
}

// cannotJoin reports whether a starting node with a monitor has given up on finding a controller soon: it
// knows none, and either joinReportDelay has passed since its start, or voters have lost their data
// directories (Loss).
func (n *Node) cannotJoin() bool {
	now := n.env.Clock.Now()
	if n.monitor == nil || n.Leader() != metadata.NoNode {
		return false
	}
	return now.Sub(n.meters.startedAt) >= joinReportDelay || n.cluster.controller.Outsiders().Loss(now) != nil
}

// Forecasts returns the latest forecasts of all nodes that report.
func (n *Node) Forecasts() []predict.Forecast {
	if n.monitor == nil {
		return nil
	}
	return n.monitor.Forecasts(n.env.Clock.Now())
}
