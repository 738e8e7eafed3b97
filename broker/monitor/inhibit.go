package monitor

// This file decides which alerts are inhibited, so that one failure causes one notification. There are three
// causes:
//   - Without a controller the metadata is stale, so no-controller inhibits the alerts that depend on it.
//   - A fault of a node, such as being fenced, inhibits the alerts about the partitions that suffer from it.
//   - On one node, node-fenced inhibits the alerts that cannot be evaluated while the node is absent, and
//     disk-full inhibits the lesser alerts about that disk. disk-stalled inhibits node-fenced.
//
// The input is the diagnosis, which lists the cluster's current problems by kind. Each kind has a rule, which enables
// its alerts and sets their severity. A fault (nodeFault) is one kind of problem on one node.

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// inhibitingAlert returns the key of another alert that explains a or makes its condition unknown, or "" if
// there is none. An inhibited alert neither fires nor resolves. It implements alert.Input.Inhibitor.
func (d *diagnosis) inhibitingAlert(a *health.Alert) string {
	// noController is the key of the no-controller alert, or "" if there is a controller or the rule is
	// disabled.
	noController := d.clusterAlertKey(health.NoController)
	switch a.Kind {
	case health.NoController:
		return ""
	case health.NodeFenced:
		if a.Node == nil || noController != "" { // the metadata is stale
			return noController
		}
		return d.nodeAlertKey(nodeFault{health.DiskStalled, metadata.NodeID(*a.Node)})
	case health.NoLeader, health.UnderMinISR, health.UnderReplicated, health.RequestsFailing:
		if a.Node != nil { // it is not about partitions
			break
		}
		// The diagnosis has traced each of these problems to a fault of a node. If all those faults have
		// alerts, the alert about the first inhibits this one.
		if f := d.byKind[a.Kind]; noController == "" && !f.hasUnreportedCause {
			return d.nodeAlertKey(f.cause)
		}
		return noController
	}
	if a.Node == nil { // a group's coordinator or leaders may be out of reach
		return noController
	}
	node := metadata.NodeID(*a.Node)
	switch {
	case a.Kind == health.VoterSilent || !d.isReachable(node):
		// node-fenced reports the absence, and the node's other conditions cannot be known.
		return cmp.Or(noController, d.nodeAlertKey(nodeFault{health.NodeFenced, node}))
	case a.Kind == health.DiskLow || a.Kind == health.DiskFilling || a.Kind == health.CompactionFailing:
		// A full disk explains these alerts, unless they also concern a directory that is not full. It is
		// enough to check a.LogDir, the directory of the alert's first problem, because the problems of full
		// directories are sorted last (fullDirsLast).
		if a.LogDir != "" && !isFull(d.dirs[node].status(), a.LogDir) {
			return ""
		}
		return d.nodeAlertKey(nodeFault{health.DiskFull, node})
	}
	return ""
}

// clusterAlertKey and nodeAlertKey return an alert's key if its condition holds and its rule is
// enabled.
func (d *diagnosis) clusterAlertKey(kind health.Kind) string {
	return d.activeAlertKey(kind, health.Resource{}, len(d.byKind[kind].listed) > 0)
}

func (d *diagnosis) nodeAlertKey(f nodeFault) string {
	return d.activeAlertKey(f.kind, nodeResource(f.node), d.nodeFaults[f])
}

// activeAlertKey returns the key of the alert of a kind about r, or "" if it is not active or its rule is disabled.
func (d *diagnosis) activeAlertKey(kind health.Kind, r health.Resource, active bool) string {
	if !active || !d.rule(kind).Enabled {
		return ""
	}
	a := health.Alert{Problem: health.Problem{Kind: kind, Resource: r}}
	return a.Key()
}

// explains reports whether the alert about fault f makes an alert of the given kind redundant. A warning never hides a
// critical alert. The diagnosis calls it for each replica that a partition is missing, and sets hasUnreportedCause if
// the result is false.
func (d *diagnosis) explains(f nodeFault, kind health.Kind) bool {
	cause := d.rule(f.kind)
	return d.nodeFaults[f] && cause.Enabled && (cause.Severity == health.Critical || d.rule(kind).Severity != health.Critical)
}
