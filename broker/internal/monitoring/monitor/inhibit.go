package monitor

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// inhibitor returns the key of another alert that explains a or makes its condition unknown, or "" if
// there is none. An inhibited alert neither fires nor resolves. It implements alert.Input.Inhibitor.
func (d *diagnosis) inhibitor(a *health.Alert) string {
	// noController is the key of the no-controller alert, or "" if there is a controller or the rule is
	// disabled.
	noController := d.clusterAlert(health.NoController)
	switch a.Kind {
	case health.NoController:
		return ""
	case health.NodeFenced:
		return noController // the metadata is stale
	case health.NoLeader, health.UnderMinISR, health.UnderReplicated:
		// If a fault of a node explains every problem of this kind, the alert about the first such fault
		// (f.cause) suffices. Without a controller the state of the partitions is stale.
		if f := d.byKind[a.Kind]; noController == "" && !f.unexplained {
			return d.nodeAlert(f.cause)
		}
		return noController
	}
	if a.Node == nil { // a group's coordinator or leaders may be out of reach
		return noController
	}
	node := metadata.NodeID(*a.Node)
	switch {
	case a.Kind == health.VoterSilent || !d.reachable(node) && (d.reportsEnabled() || d.fenced(node)):
		// The node is absent, which node-fenced reports, and its other conditions are unknown. At a feature
		// level without health reports every peer looks unreachable, so there only a fenced one counts as
		// absent.
		return cmp.Or(noController, d.nodeAlert(nodeFault{health.NodeFenced, node}))
	case a.Kind == health.DiskLow || a.Kind == health.DiskFilling || a.Kind == health.CompactionFailing:
		// A full disk explains these alerts, but only for the directory that is full. a.LogDir is that of
		// the alert's first problem, and the problems of full directories are sorted last (fullDirsLast).
		// So if any problem concerns a directory that is not full, the first one does.
		if a.LogDir != "" && !isFull(d.dirs[node].status(), a.LogDir) {
			return ""
		}
		return d.nodeAlert(nodeFault{health.DiskFull, node})
	}
	return ""
}

// clusterAlert and nodeAlert return an alert's key if its condition holds and its rule is
// enabled.
func (d *diagnosis) clusterAlert(kind health.Kind) string {
	return d.key(kind, health.Resource{}, len(d.byKind[kind].listed) > 0)
}

func (d *diagnosis) nodeAlert(f nodeFault) string {
	return d.key(f.kind, nodeResource(f.node), d.onNode[f])
}

// key returns the key of the alert of a kind about r, or "" if it is not active or its rule is disabled.
func (d *diagnosis) key(kind health.Kind, r health.Resource, active bool) string {
	if !active || !d.rule(kind).Enabled {
		return ""
	}
	return (&health.Alert{Problem: health.Problem{Kind: kind, Resource: r}}).Key()
}

// explains reports whether the alert about fault f makes an alert of the given kind redundant. A warning
// never hides a critical alert.
func (d *diagnosis) explains(f nodeFault, kind health.Kind) bool {
	cause := d.rule(f.kind)
	return d.onNode[f] && cause.Enabled && (cause.Severity == health.Critical || d.rule(kind).Severity != health.Critical)
}
