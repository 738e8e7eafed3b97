package monitor

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// inhibitor returns the key of another alert that explains a or makes its condition unknown, or "" if
// there is none. An inhibited alert neither fires nor resolves. It implements alert.Input.Inhibitor.
func (d *diagnosis) inhibitor(a *health.Alert) string {
	noController := d.clusterAlert(health.NoController)
	switch a.Kind {
	case health.NoController:
		return ""
	case health.NodeFenced:
		return noController // the metadata is stale
	case health.NoLeader, health.UnderMinISR, health.UnderReplicated:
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
		return cmp.Or(noController, d.nodeAlert(nodeFault{health.NodeFenced, node}))
	case a.Kind == health.DiskLow || a.Kind == health.DiskFilling || a.Kind == health.CompactionFailing:
		// An alert describes its first problem, and the problems of full directories are sorted last. So
		// if this directory is not full, disk-full does not explain the alert.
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
