package quorumcontroller

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/internal/demotion"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// demoter moves leadership off a broker that predicts its own failure, which the broker reports in its
// heartbeats as being degraded. At most one broker is demoted at a time, and the metadata records which.
//
// The active controller works in rounds. A round either changes the demoted broker, or moves a limited number of
// leaderships away from it; see package demotion. A heartbeat schedules the next round a full pawl.demotion.interval.ms
// ahead. A new controller therefore waits too, and a failover cannot make rounds more frequent.
type demoter struct {
	runtime     *Runtime
	reports     demotion.Reports
	nextRoundAt clock.Instant // 0 if none is scheduled
	resigned    bool          // this node has tried to hand over the controller role in this term
}

// reset forgets the reports when the active controller changes.
func (d *demoter) reset() { *d = demoter{runtime: d.runtime, reports: demotion.Reports{}} }

// observeHeartbeat records whether a heartbeat reports degradation, and schedules a round if one is needed.
func (d *demoter) observeHeartbeat(req kmsg.Request, now clock.Instant) {
	heartbeat, ok := req.(*kmsg.BrokerHeartbeatRequest)
	if !ok {
		return
	}
	image := d.runtime.log.ProposedImage()
	b, ok := image.Broker(metadata.NodeID(heartbeat.BrokerID))
	if !ok || int64(b.Epoch) != heartbeat.BrokerEpoch { // not from the registered process
		return
	}
	tag, _ := wire.GetTag(&heartbeat.UnknownTags, wire.TagDegraded)
	degraded := tag != 0
	d.reports[b.Node] = degraded
	if d.nextRoundAt != 0 {
		return
	}
	// A round is needed to demote this broker, or to continue or end a demotion. The latter applies even if
	// demotion has been disabled since.
	demotionInProgress := image.Demoted() != metadata.NoNode
	if (degraded && d.enabled()) || demotionInProgress {
		d.nextRoundAt = now.Add(time.Duration(d.config().Int("pawl.demotion.interval.ms")) * time.Millisecond)
	}
}

// config returns this node's static configuration with the cluster-wide dynamic settings applied.
func (d *demoter) config() metadata.BrokerConfig {
	return d.runtime.cfg.Controller.Broker.WithDynamic(d.runtime.log.ProposedImage(), metadata.EveryBroker)
}

func (d *demoter) enabled() bool { return d.config().Bool("pawl.demotion.enable") }

func (d *demoter) nextWake() clock.Instant {
	if d.nextRoundAt == 0 || !d.runtime.log.Quorum().AcceptsProposals() {
		return clock.Never
	}
	return d.nextRoundAt
}

// wake runs a round if one is due.
func (d *demoter) wake(now clock.Instant, out *Output) {
	if now < d.nextWake() {
		return
	}
	d.nextRoundAt = 0
	o := d.runtime
	image := o.log.ProposedImage()
	maxPartitions := int(d.config().Int("pawl.demotion.partitions"))
	records := demotion.Round(image, d.reports, d.enabled(), maxPartitions)
	switch {
	case len(records) > 0:
		o.propose([][]metadata.Record{records}, pendingResponse{}, now, out)
		logDemotion(image.Demoted(), o.log.ProposedImage().Demoted(), out)
	case image.Demoted() == o.cfg.Controller.Node && !d.resigned && !isHandingOver(image, image.Demoted()):
		// This node is the demoted one and has no more partitions to hand over, so it gives up the
		// controller role too.
		d.resigned = true
		o.Resign(now, out)
	}
}

// isHandingOver reports whether a node leads a partition whose handover under quorum commit has not ended.
func isHandingOver(image metadata.Image, node metadata.NodeID) bool {
	for p := range image.PartitionsOf(node) {
		if p.Leader == node && p.Quorum.HandingOver() {
			return true
		}
	}
	return false
}

func logDemotion(before, after metadata.NodeID, out *Output) {
	if before == after {
		return
	}
	if before != metadata.NoNode {
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelInfo, Text: "broker is no longer demoted", Attrs: []slog.Attr{slog.Int("node", int(before))}})
	}
	if after != metadata.NoNode {
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelWarn, Text: "moving leadership off a degrading broker",
			Attrs: []slog.Attr{slog.Int("node", int(after))}})
	}
}
