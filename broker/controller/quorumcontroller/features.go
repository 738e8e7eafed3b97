package quorumcontroller

// This file raises the cluster's feature level, which selects the formats and behavior that nodes may use. That happens
// for an UpdateFeatures request, and in automatic_upgrade.go. Every node must support the new level. See also first_level.go.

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

func (o *Runtime) maxLevel() metadata.FeatureLevel {
	return cmp.Or(o.cfg.MaxLevel, metadata.NewestLevel)
}

// supportedLevels lists the brokers of image and the members of the quorum by id, each with the highest feature
// level that it supports. The level is 0 for a node that has not reported one after since.
func (o *Runtime) supportedLevels(image metadata.Image, since clock.Instant) []controller.NodeSupport {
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

func init() { handlers.Register(kmsg.UpdateFeatures, (*Runtime).beginUpgrade) }

// beginUpgrade queues an UpdateFeatures request. It leaves at least half of the
// request's timeout for the commit.
func (o *Runtime) beginUpgrade(p pendingResponse, _ controller.View, now clock.Instant, out *Output) {
	wait := min(upgradeWait, p.deadline.Sub(now)/2)
	o.upgrades = append(o.upgrades, pendingUpgrade{pendingResponse: p, receivedAt: now, decideAt: now.Add(wait)})
	o.decideUpgrades(now, out)
}

// decideUpgrades decides the queued requests that have nothing left to wait for.
func (o *Runtime) decideUpgrades(now clock.Instant, out *Output) {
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

// logUnsupported warns about the registration of a node that is too old. The
// response has no message field, so this is where the operator finds the reason.
func (o *Runtime) logUnsupported(req *kmsg.BrokerRegistrationRequest, now clock.Instant, out *Output) {
	err := o.log.ProposedImage().StoredLevel().CheckSupported(wire.SupportedLevel(req))
	if err != nil && now >= o.nextRejectionLogAt {
		o.nextRejectionLogAt = now.Add(rejectionLogInterval)
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelWarn, Text: "broker registration rejected",
			Attrs: []slog.Attr{slog.Int("node", int(req.BrokerID)), slog.String("err", err.Error())}})
	}
}
