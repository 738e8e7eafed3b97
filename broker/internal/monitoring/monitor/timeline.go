package monitor

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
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
}

type kindCount struct {
	kind  string
	count int
}

// admit counts an event and reports whether it is within the limit.
func (t *timeline) admit(kind string) bool {
	i := slices.IndexFunc(t.counts, func(c kindCount) bool { return c.kind == kind })
	if i < 0 {
		i, t.counts = len(t.counts), append(t.counts, kindCount{kind: kind})
	}
	t.counts[i].count++
	return t.counts[i].count <= maxEventsPerKind
}

func (t *timeline) record(wall int64, kind string, r health.Resource, format string, args ...any) {
	t.events = append(t.events, health.Event{At: wall, Kind: kind, Resource: r, Text: fmt.Sprintf(format, args...)})
}

// add records the events of a node's health report. They get this node's time, not the sender's.
func (t *timeline) add(wall int64, events ...health.Event) {
	for _, e := range events[:min(len(events), maxEventsPerKind)] {
		if t.admit(e.Kind) {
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

// applied records the events of a metadata change: those of the controller, nodes, topics and
// partitions.
func (t *timeline) applied(image metadata.Image, deltas []metadata.Delta, controller metadata.NodeID, wall int64) {
	if controller != t.controller && t.admit("controller") {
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
	nodes, partitions := map[metadata.NodeID]bool{}, map[partitionID]bool{}
	for _, d := range deltas {
		for _, node := range d.Brokers {
			if text := nodeChange(t.image, image, node); text != "" && !nodes[node] && t.admit("node") {
				t.record(wall, "node", nodeResource(node), "node %d %s", node, text)
			}
			nodes[node] = true
		}
		t.topics(wall, d.Deleted, "deleted")
		t.topics(wall, d.Created, "created")
		t.topics(wall, d.Configured, "configuration changed")
		for _, p := range d.Partitions {
			if id := (partitionID{p.Topic, p.Index}); !partitions[id] {
				partitions[id] = true
				t.partition(image, p.Topic, p.Index, wall)
			}
		}
	}
	t.image, t.controller = image, controller
}

func (t *timeline) topics(wall int64, topics []*metadata.Topic, change string) {
	for _, topic := range topics {
		if t.admit("topic") {
			t.record(wall, "topic", health.Resource{Topic: topic.Name}, "topic %s", change)
		}
	}
}

// nodeChange describes how a node's registration differs between two images, or returns "" if the change is
// not worth an event.
func nodeChange(before, after metadata.Image, node metadata.NodeID) string {
	old, was := before.Broker(node)
	b, is := after.Broker(node)
	switch {
	case !is:
		return "was unregistered"
	case !was:
		return "joined the cluster"
	case b.Incarnation != old.Incarnation:
		return "restarted"
	case b.Fenced && !old.Fenced:
		return "was fenced"
	case !b.Fenced && old.Fenced:
		return "was unfenced"
	case b.InShutdown && !old.InShutdown:
		return "is shutting down"
	}
	return ""
}

// partition records the changes of a partition's leader, ISR and replicas since the previous image. The
// creation or deletion of a partition causes no event here.
func (t *timeline) partition(image metadata.Image, id metadata.TopicID, index int32, wall int64) {
	old, was := t.image.Partition(id, index)
	p, is := image.Partition(id, index)
	if !was || !is {
		return
	}
	topic, _ := image.TopicByID(id)
	r := health.Resource{Topic: topic.Name, Partition: &index}
	if p.Leader != old.Leader && t.admit("leader") {
		switch {
		case p.Leader == metadata.NoNode:
			t.record(wall, "leader", r, "offline; the last leader was node %d", old.Leader)
		case p.Recovering:
			t.record(wall, "leader", r, "unclean election of node %d in epoch %d", p.Leader, p.LeaderEpoch)
		default:
			t.record(wall, "leader", r, "node %d elected in epoch %d", p.Leader, p.LeaderEpoch)
		}
	}
	if !slices.Equal(p.ISR, old.ISR) && t.admit("isr") {
		t.record(wall, "isr", r, "ISR changed from [%s] to [%s]", list(old.ISR), list(p.ISR))
	}
	if !slices.Equal(p.Replicas, old.Replicas) && t.admit("reassignment") {
		t.record(wall, "reassignment", r, "replicas changed from [%s] to [%s]", list(old.Replicas), list(p.Replicas))
	}
}
