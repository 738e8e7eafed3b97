// Package coverage names the situations that a run passes through, so that a search can tell whether the
// run did anything new. Such a name is a feature. It leaves out node ids, offsets and times, which differ
// in every run.
package coverage

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// Observer reports the features of the load phase: each coverage point and each change of a partition's
// state, together with the state of the cluster at that moment.
type Observer struct {
	cluster.NopObserver
	cluster *cluster.Cluster
	report  func(feature string, at time.Duration, node int64)
	image   metadata.Image // the newest seen
}

// Attach observes a cluster that has not booted. report receives every occurrence of a feature, with the
// time since the load began and the node that it concerns, or 0.
func Attach(c *cluster.Cluster, report func(feature string, at time.Duration, node int64)) *Observer {
	o := &Observer{cluster: c, report: report, image: c.Check.Newest()}
	c.Observers = append(c.Observers, o)
	return o
}

// Reached reports a coverage point. It does nothing on a nil Observer.
func (o *Observer) Reached(point string) {
	if o != nil {
		o.add(point, metadata.NoNode)
	}
}

// ImageChanged implements cluster.Observer.
func (o *Observer) ImageChanged(*cluster.Machine) {
	before, after := o.image, o.cluster.Check.Newest()
	if after.Offset() == before.Offset() {
		return
	}
	o.image = after
	for t := range after.Topics() {
		for p := range after.Partitions(t.ID) {
			old, existed := before.Partition(t.ID, p.Index)
			if !existed || old.Epoch == p.Epoch {
				continue
			}
			feature := fmt.Sprintf("partition %s, then %s, same leader %t", stateOf(old), stateOf(p), old.Leader == p.Leader)
			o.add(feature, p.Leader)
		}
	}
}

// stateOf describes a partition. Larger counts are merged, since they behave alike.
func stateOf(p *metadata.Partition) string {
	outOfSync := len(p.Replicas) - len(p.ISR)
	return fmt.Sprintf("{led %t, ISR %d, out of sync %d, ELR %d, reassigning %t}",
		p.Leader != metadata.NoNode, min(len(p.ISR), 3), min(outOfSync, 2), min(len(p.ELR), 2), p.Reassigning())
}

// add reports a feature together with the number of nodes that are down. It reports nothing while no faults can occur:
// before the load phase, during a pause in the faults, and after their end.
func (o *Observer) add(feature string, node metadata.NodeID) {
	c := o.cluster
	if !c.FaultsActive {
		return
	}
	down := 0
	for _, m := range c.Machines {
		if m.Node == nil {
			down++
		}
	}
	o.report(fmt.Sprintf("%s; nodes down %d", feature, min(down, 2)), c.Kernel.Now().Sub(c.LoadStart), max(int64(node), 0))
}
