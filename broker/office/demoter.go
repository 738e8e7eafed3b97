package office

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/control/demotion"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// demoter moves leadership off a broker that predicts its own failure, which the broker reports in its
// heartbeats as being degraded. At most one broker is demoted at a time, and the metadata records which.
//
// The active controller works in rounds. A round either changes the demoted broker, or moves a limited number
// of leaderships away from it; see package demotion. A heartbeat schedules the next round a full interval
// ahead, so failovers cannot raise the rate.
type demoter struct {
	office   *Office
	reports  demotion.Reports
	roundAt  clock.Instant // 0 if none is scheduled
	resigned bool          // this node has tried to hand over the controller role in this term
}

// reset forgets the reports when the active controller changes.
func (d *demoter) reset() { *d = demoter{office: d.office, reports: demotion.Reports{}} }

// observe records whether a heartbeat reports degradation, and schedules a round if one is needed.
func (d *demoter) observe(req kmsg.Request, now clock.Instant) {
	heartbeat, ok := req.(*kmsg.BrokerHeartbeatRequest)
	if !ok {
		return
	}
	m := d.office.log.Scratch()
	b, ok := m.Broker(metadata.NodeID(heartbeat.BrokerID))
	if !ok || int64(b.Epoch) != heartbeat.BrokerEpoch { // not from the registered process
		return
	}
	degraded, _ := wire.GetTag(&heartbeat.UnknownTags, wire.TagDegraded)
	d.reports[b.Node] = degraded != 0
	// A round is needed to demote this broker, or to continue or end a demotion. The latter applies even if
	// demotion has been disabled since.
	if d.roundAt == 0 && (degraded != 0 && d.enabled() || m.Demoted() != metadata.NoNode) {
		d.roundAt = now.Add(time.Duration(d.config().Int("pawl.demotion.interval.ms")) * time.Millisecond)
	}
}

// config returns this node's static configuration with the cluster-wide dynamic settings applied.
func (d *demoter) config() metadata.BrokerConfig {
	return d.office.cfg.Controller.Broker.On(d.office.log.Scratch(), metadata.EveryBroker)
}

func (d *demoter) enabled() bool { return d.config().Bool("pawl.demotion.enable") }

func (d *demoter) nextWake() clock.Instant {
	if d.roundAt == 0 || !d.office.log.Quorum().Deciding() {
		return clock.Never
	}
	return d.roundAt
}

// wake runs a round if one is due. Scratch, the image including uncommitted proposals, shows its effect at
// once.
func (d *demoter) wake(now clock.Instant, out *Out) {
	if now < d.nextWake() {
		return
	}
	d.roundAt = 0
	o, m := d.office, d.office.log.Scratch()
	records := demotion.Round(m, d.reports, d.enabled(), int(d.config().Int("pawl.demotion.partitions")))
	switch {
	case len(records) > 0:
		o.propose([][]metadata.Record{records}, pendingResponse{}, now, out)
		logDemotion(m.Demoted(), o.log.Scratch().Demoted(), out)
	case m.Demoted() == o.cfg.Controller.Node && !d.resigned:
		// This node is the demoted one and has no more partitions to hand over, so it gives up the
		// controller role too.
		d.resigned = true
		o.Resign(now, out)
	}
}

func logDemotion(before, after metadata.NodeID, out *Out) {
	if before != after && before != metadata.NoNode {
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "broker is no longer demoted", Attrs: []slog.Attr{slog.Int("node", int(before))}})
	}
	if before != after && after != metadata.NoNode {
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "moving leadership off a degrading broker", Attrs: []slog.Attr{slog.Int("node", int(after))}})
	}
}
