package office

// This file raises the cluster's feature level, which selects the formats and behavior that nodes may use. That happens
// for an UpdateFeatures request, when a new cluster forms, and in automatic_upgrade.go. Every node must support the new level.

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// upgradeWait is how long an UpdateFeatures request waits for heartbeats, in which the nodes report the
// highest level that they support. It equals the time for which such a report stays valid.
const upgradeWait = reportTTL

// rejectionLogInterval limits the warnings about nodes that are too old to register.
const rejectionLogInterval = time.Minute

// pendingUpgrade is an UpdateFeatures request that waits for a new heartbeat from
// every node. An earlier heartbeat proves nothing: the node may have been
// restarted with an older release since.
type pendingUpgrade struct {
	pendingResponse
	receivedAt, decideAt clock.Instant
}

func (o *Office) maxLevel() metadata.FeatureLevel {
	return cmp.Or(o.cfg.MaxLevel, metadata.NewestLevel)
}

// supportedLevels lists the brokers of image and the members of the quorum by id, each with the highest feature
// level that it supports. The level is 0 for a node that has not reported one after since.
func (o *Office) supportedLevels(image metadata.Image, since clock.Instant) []controller.NodeSupport {
	var nodes []metadata.NodeID
	for b := range image.Brokers() {
		nodes = append(nodes, b.Node)
	}
	for _, member := range o.log.Quorum().Members() {
		nodes = append(nodes, metadata.NodeID(member.Node))
	}
	slices.Sort(nodes)
	var list []controller.NodeSupport
	for _, n := range slices.Compact(nodes) {
		s := controller.NodeSupport{Node: n}
		if n == o.cfg.Node {
			s.MaxLevel = o.maxLevel()
		} else if r := o.reports.byNode[n]; r.receivedAt > since {
			s.MaxLevel = r.maxLevel
		}
		list = append(list, s)
	}
	return list
}

func init() { handlers.Register(kmsg.UpdateFeatures, (*Office).beginUpgrade) }

// beginUpgrade queues an UpdateFeatures request. It leaves at least half of the
// request's timeout for the commit.
func (o *Office) beginUpgrade(p pendingResponse, _ controller.View, now clock.Instant, out *Out) {
	wait := min(upgradeWait, p.deadline.Sub(now)/2)
	o.upgrades = append(o.upgrades, pendingUpgrade{pendingResponse: p, receivedAt: now, decideAt: now.Add(wait)})
	o.decideUpgrades(now, out)
}

// decideUpgrades decides the queued requests that have nothing left to wait for.
func (o *Office) decideUpgrades(now clock.Instant, out *Out) {
	queued := o.upgrades
	o.upgrades = nil
	for _, upgrade := range queued {
		if !o.log.Quorum().AcceptsProposals() { // not the leader, or transferring leadership
			out.Replies = append(out.Replies, wire.Reply{Caller: upgrade.caller, Response: notControllerResponse(upgrade.request)})
			continue
		}
		image := o.log.ProposedImage()
		// Only reports that arrived after the request count. Wait for missing ones until decideAt.
		nodes := o.supportedLevels(image, upgrade.receivedAt)
		reportMissing := slices.ContainsFunc(nodes, func(s controller.NodeSupport) bool { return s.MaxLevel == 0 })
		if reportMissing && now < upgrade.decideAt {
			o.upgrades = append(o.upgrades, upgrade)
			continue
		}
		req := upgrade.request.Body.(*kmsg.UpdateFeaturesRequest)
		res := o.controller.WithContext(upgrade.request.Context()).UpdateFeatures(image, req, nodes)
		upgrade.response = res.Response
		o.propose(res.Batches(), upgrade.pendingResponse, now, out)
	}
}

// withBootstrapLevel takes the batches that the controller has decided to write for a registration or heartbeat. Once
// every node of a new cluster has reported its highest level, it adds the record that sets the cluster's level. That
// record shares a batch with the registration, so that no crash separates the two.
func (o *Office) withBootstrapLevel(batches [][]metadata.Record, now clock.Instant) [][]metadata.Record {
	image := o.log.ProposedImage()
	// Do nothing if the level is already set, if no records can be proposed, or if the decision has several
	// batches, which must not be merged.
	if image.FeatureLevel() != metadata.LevelBase || !o.log.Quorum().AcceptsProposals() || len(batches) > 1 {
		return batches
	}
	records := slices.Concat(batches...)
	if !isNewCluster(image, records) {
		return batches
	}
	// Take the highest level that all nodes support. A node without a recent report counts as 0, which leaves
	// the decision to a later heartbeat.
	level := cmp.Or(o.cfg.BootstrapLevel, metadata.NewestLevel)
	for _, s := range o.supportedLevels(image, now.Add(-reportTTL)) {
		level = min(level, s.MaxLevel)
	}
	if level <= metadata.LevelBase {
		return batches
	}
	return [][]metadata.Record{append(records, o.controller.RaiseLevel(image, level)...)}
}

// isNewCluster reports whether no broker has ever restarted, according to image and to the records that are
// about to be proposed.
func isNewCluster(image metadata.Image, records []metadata.Record) bool {
	for _, r := range records {
		if b, ok := r.(*metadata.RegisterBroker); ok {
			if old, ok := image.Broker(b.Node); ok && old.Epoch != b.Epoch {
				return false
			}
		}
	}
	return image.NeverRestarted()
}

// logUnsupported warns about the registration of a node that is too old. The
// response has no message field, so this is where the operator finds the reason.
func (o *Office) logUnsupported(req *kmsg.BrokerRegistrationRequest, now clock.Instant, out *Out) {
	err := o.log.ProposedImage().FeatureLevel().CheckSupported(wire.SupportedLevel(req))
	if err != nil && now >= o.nextRejectionLogAt {
		o.nextRejectionLogAt = now.Add(rejectionLogInterval)
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "broker registration rejected",
			Attrs: []slog.Attr{slog.Int("node", int(req.BrokerID)), slog.String("err", err.Error())}})
	}
}
