package monitor

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// maxEventsPerKind bounds the events of one kind between two ticks. The rest are counted,
// so that the failover of 10,000 partitions does not flood the history.
const maxEventsPerKind = 20

// timeline collects the cluster events that occur between two ticks of the monitor, for the history. It
// derives most of them by comparing each metadata image with the previous one. In its methods, wall is the
// time of the events in milliseconds since 1970.
type timeline struct {
	image      metadata.Image // as of the last change
	controller metadata.NodeID
	events     []health.Event
	counts     []kindCount
	// comparisonAt is when a partition last lost its leader and began to compare logs.
	comparisonAt int64
}

type kindCount struct {
	kind  string
	count int
}

// countEvent counts an event and reports whether it is within the limit.
func (t *timeline) countEvent(kind string) bool {
	i := slices.IndexFunc(t.counts, func(c kindCount) bool { return c.kind == kind })
	if i < 0 {
		i = len(t.counts)
		t.counts = append(t.counts, kindCount{kind: kind})
	}
	t.counts[i].count++
	return t.counts[i].count <= maxEventsPerKind
}

func (t *timeline) record(wall int64, kind string, r health.Resource, format string, args ...any) {
	t.events = append(t.events, health.Event{At: wall, Kind: kind, Resource: r, Text: fmt.Sprintf(format, args...)})
}

// addReported records the events of a node's health report. They get this node's time, not the sender's.
func (t *timeline) addReported(wall int64, events ...health.Event) {
	for _, e := range events[:min(len(events), maxEventsPerKind)] {
		if t.countEvent(e.Kind) {
			t.record(wall, e.Kind, e.Resource, "%s", e.Text)
		}
	}
}

// take returns the collected events and starts a new collection. It first adds a count for each kind that
// exceeded its limit, and an event for each alert in transitions, which are those that have fired or
// resolved.
func (t *timeline) take(transitions []health.Alert, wall int64) []health.Event {
	for _, c := range t.counts {
		if c.count > maxEventsPerKind {
			t.record(wall, c.kind, health.Resource{}, "%d more %s events", c.count-maxEventsPerKind, c.kind)
		}
	}
	for _, a := range transitions {
		t.record(wall, "alert", a.Resource, "%s %s: %s", a.Kind, a.State, a.Text)
	}
	events := t.events
	t.events, t.counts = nil, nil
	return events
}

// recordMetadataChange records the events of a metadata change: those of the controller, nodes, topics and
// partitions.
func (t *timeline) recordMetadataChange(image metadata.Image, deltas []metadata.Delta, controller metadata.NodeID, wall int64) {
	if controller != t.controller && t.countEvent("controller") {
		if controller == metadata.NoNode {
			t.record(wall, "controller", health.Resource{}, "no active controller")
		} else {
			t.record(wall, "controller", nodeResource(controller), "node %d is the active controller", controller)
		}
	}
	// Only the image after the last delta is available, so each resource is compared once.
	type partitionID struct {
		topic metadata.TopicID
		index int32
	}
	seenNodes := map[metadata.NodeID]bool{}
	seenPartitions := map[partitionID]bool{}
	for _, d := range deltas {
		for _, node := range d.Brokers {
			if !seenNodes[node] {
				seenNodes[node] = true
				t.recordNodeChange(image, node, wall)
			}
		}
		t.recordTopicChanges(wall, d.Deleted, "deleted")
		t.recordTopicChanges(wall, d.Created, "created")
		for i, topic := range d.Configured {
			change := "configuration changed"
			if renamed := slices.Contains(d.Renamed, topic); renamed && topic.InTrash() {
				change = "moved to the trash"
			} else if renamed {
				change = "undeleted"
			}
			t.recordTopicChanges(wall, d.Configured[i:i+1], change)
		}
		for _, p := range d.Partitions {
			if id := (partitionID{p.Topic, p.Index}); !seenPartitions[id] {
				seenPartitions[id] = true
				t.recordPartitionChange(image, p.Topic, p.Index, wall)
			}
		}
	}
	t.image = image
	t.controller = controller
}

func (t *timeline) recordTopicChanges(wall int64, topics []*metadata.Topic, change string) {
	for _, topic := range topics {
		if t.countEvent("topic") {
			t.record(wall, "topic", health.Resource{Topic: topic.Name}, "topic %s", change)
		}
	}
}

func (t *timeline) recordNodeChange(image metadata.Image, node metadata.NodeID, wall int64) {
	text := describeNodeChange(t.image, image, node)
	if text == "" {
		return
	}
	if t.countEvent("node") {
		t.record(wall, "node", nodeResource(node), "node %d %s", node, text)
	}
}

// describeNodeChange describes how a node's registration differs between two images, or returns "" if the change is
// not worth an event.
func describeNodeChange(before, after metadata.Image, node metadata.NodeID) string {
	old, existed := before.Broker(node)
	b, exists := after.Broker(node)
	switch {
	case !exists:
		return "was unregistered"
	case !existed:
		return "joined the cluster"
	case b.Incarnation != old.Incarnation:
		return "restarted"
	case b.Fenced && !old.Fenced:
		return "was fenced"
	case !b.Fenced && old.Fenced:
		return "was unfenced"
	case b.Stopping() && !old.Stopping():
		return "is shutting down"
	}
	return ""
}

// recordPartitionChange records the changes of a partition's leader, ISR and replicas since the previous image. The
// creation or deletion of a partition causes no event here.
func (t *timeline) recordPartitionChange(image metadata.Image, id metadata.TopicID, index int32, wall int64) {
	old, existed := t.image.Partition(id, index)
	p, exists := image.Partition(id, index)
	if !existed || !exists {
		return
	}
	topic, _ := image.TopicByID(id)
	r := health.Resource{Topic: topic.Name, Partition: &index}
	compares := p.Leader != old.Leader && awaitsComparison(image, p)
	if compares {
		t.comparisonAt = wall
	}
	if p.Leader != old.Leader && t.countEvent("leader") {
		switch {
		case compares:
			t.record(wall, "leader", r, "comparing logs to replace node %d", old.Leader)
		case p.Leader == metadata.NoNode:
			t.record(wall, "leader", r, "offline; the last leader was node %d", old.Leader)
		case p.Recovering: // the leader came from neither the ISR nor the ELR (KIP-704)
			t.record(wall, "leader", r, "unclean election of node %d in epoch %d", p.Leader, p.LeaderEpoch)
		default:
			t.record(wall, "leader", r, "node %d elected in epoch %d", p.Leader, p.LeaderEpoch)
		}
	}
	if !slices.Equal(p.ISR, old.ISR) && t.countEvent("isr") {
		t.record(wall, "isr", r, "ISR changed from [%s] to [%s]", formatNodes(old.ISR), formatNodes(p.ISR))
	}
	if !slices.Equal(p.Replicas, old.Replicas) && t.countEvent("reassignment") {
		t.record(wall, "reassignment", r, "replicas changed from [%s] to [%s]", formatNodes(old.Replicas), formatNodes(p.Replicas))
	}
}
