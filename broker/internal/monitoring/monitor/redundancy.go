package monitor

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// maxAdvisedTopics bounds the topics in a status's advice. Internal topics are listed beyond it.
const maxAdvisedTopics = 100

// redundancy finds the topics that would not survive the loss of one disk or one rack.
type redundancy struct {
	offset  metadata.Offset // of the image that the other fields describe
	advice  []health.Problem
	omitted int
}

// update examines every partition, unless the image is unchanged. It gives only advice that the cluster's
// brokers and racks allow, so none to a single node.
func (r *redundancy) update(image metadata.Image) {
	if image.Offset() == r.offset {
		return
	}
	*r = redundancy{offset: image.Offset()}
	rackOf, usableRacks, usable := map[metadata.NodeID]string{}, map[string]bool{}, 0
	for b := range image.Brokers() {
		rackOf[b.Node] = b.Rack
		if image.AcceptsReplicas(b.Node) {
			usableRacks[b.Rack] = true
			usable++
		}
	}
	if usable < 2 {
		return
	}
	for t := range image.Topics() {
		var oneReplica, oneRack int
		for p := range image.Partitions(t.ID) {
			inOtherRack := func(n metadata.NodeID) bool { return rackOf[n] != rackOf[p.Replicas[0]] }
			if len(p.Replicas)-len(p.Adding) == 1 {
				oneReplica++
			} else if len(usableRacks) > 1 && !slices.ContainsFunc(p.Replicas, inOtherRack) {
				oneRack++
			}
		}
		switch {
		case oneReplica+oneRack == 0:
		case len(r.advice) >= maxAdvisedTopics && !metadata.IsInternal(t.Name):
			r.omitted++
		case oneReplica > 0:
			r.add(health.SingleReplica, t, oneReplica, "disk", fmt.Sprintf("run pawl topic replicas %s %d", t.Name, min(usable, 3)))
		default:
			r.add(health.SingleRack, t, oneRack, "rack", "run pawl cluster rebalance")
		}
	}
}

func (r *redundancy) add(kind health.Kind, t *metadata.Topic, partitions int, failure, nextStep string) {
	r.advice = append(r.advice, health.Problem{
		Kind: kind, Resource: health.Resource{Topic: t.Name}, NextStep: nextStep,
		Text: fmt.Sprintf("%d of %d partitions would not survive the loss of one %s", partitions, t.Partitions, failure),
	})
}
