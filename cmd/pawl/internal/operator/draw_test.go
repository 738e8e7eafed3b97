package operator

import (
	"fmt"
	"slices"
	"strings"
)

// This file draws the arguments of commands from the last observation.

func (w *world) name() string { return pick(w, append(topicNames, w.focus, w.focus, w.focus)...) }

// topic returns a topic that exists, most often the one in focus.
func (w *world) topic() *topic {
	if t := w.seen.topics[w.name()]; t != nil && !w.chance(8) {
		return t
	}
	return pick(w, w.seen.userTopics()...)
}

func (w *world) partition() *partition { return pick(w, w.topic().partitions...) }

func (w *world) members() []*node { return w.site.selectNodes(func(n *node) bool { return n.member }) }

// node returns a node of the cluster, most often one with a replica of the topic in focus.
func (w *world) node() *node {
	if t := w.seen.topics[w.focus]; t != nil && !w.chance(3) {
		if n := w.site.nodes[pick(w, t.partitions[0].replicas...)-1]; n.member {
			return n
		}
	}
	return pick(w, w.members()...)
}

// assignment returns up to three nodes, most often as many as p has.
func (w *world) assignment(p *partition) (ids []int32) {
	if len(p.replicas) > 1 && w.chance(5) { // only drop one
		i := w.rand.IntN(len(p.replicas))
		return slices.Delete(slices.Clone(p.replicas), i, i+1)
	}
	members := w.members()
	for _, i := range w.rand.Perm(len(members)) {
		ids = append(ids, members[i].id)
	}
	return ids[:min(len(ids), 3, pick(w, len(p.replicas), len(p.replicas), len(p.replicas), 1+w.rand.IntN(3)))]
}

// option returns a flag with a leading space, once in so many calls.
func (w *world) option(oneIn int, flag string) string {
	if w.chance(oneIn) {
		return " " + flag
	}
	return ""
}

// topicSettings returns a change of a topic's settings.
func (w *world) topicSettings(t *topic) []string {
	changes := []string{"retention.ms=-1", "retention.ms=4000", "retention.ms=3600000", "retention.bytes=500", "min.insync.replicas=1",
		"min.insync.replicas=3", "cleanup.policy=compact", "cleanup.policy=delete", "remote.storage.enable=true", "max.message.bytes=2000000"}
	if t.tiered() {
		const disable = "remote.storage.enable=false remote.log.delete.on.disable=true"
		changes = append(changes[:3], disable, disable, disable, "remote.storage.enable=false", "local.retention.ms=1000", "local.retention.ms=-2",
			"remote.log.copy.disable=true local.retention.ms=-2 local.retention.bytes=-2")
	}
	return strings.Fields(pick(w, changes...))
}

func joinIDs(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}

func sameSet(a, b []int32) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
