package partition

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/storage"
)

// catalog holds the open partitions and what the broker knows of the cluster.
type catalog struct {
	topics  map[string]*topic
	ids     map[metadata.TopicID]*topic // the same topics
	node    replica.Node
	brokers []BrokerInfo // ascending by id
	image   metadata.Image
	lease   clock.Instant // consumers are served until then

	dirFaults bool         // some broker has a full or offline directory
	adjusted  replica.Node // the last result of nodeFor
}

// find returns an open partition. An offline partition comes with its error.
func (c *catalog) find(name string, index int32) (*Partition, error) {
	if tp := c.topics[name]; tp != nil && index >= 0 && int(index) < len(tp.partitions) && tp.partitions[index] != nil {
		p := tp.partitions[index]
		return p, p.offline
	}
	if err := metadata.ValidateTopicName(name); err != nil {
		return nil, fmt.Errorf("%w: %v", metadata.ErrUnknownTopic, err)
	}
	if top, ok := c.image.Topic(name); ok && index >= 0 && index < top.Partitions {
		return nil, fmt.Errorf("%w: this node has no replica of %s-%d", replica.ErrNotLeader, name, index)
	}
	return nil, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, name, index)
}

// findByID is find for a topic that is named by its id.
func (c *catalog) findByID(id metadata.TopicID, index int32) (*Partition, error) {
	if p := c.partition(storage.LogID{Topic: id, Partition: index}); p != nil {
		return p, p.offline
	}
	top, ok := c.image.TopicByID(id)
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopicID, id)
	case index >= 0 && index < top.Partitions:
		return nil, fmt.Errorf("%w: this node has no replica of %s-%d", replica.ErrNotLeader, top.Name, index)
	}
	return nil, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, top.Name, index)
}

// led returns a partition that this broker leads, or nil.
func (c *catalog) led(name string, index int32) *Partition {
	if p, err := c.find(name, index); err == nil && p.replica.Leading() {
		return p
	}
	return nil
}

// topicName returns the name of a topic, or "" if the id is unknown.
func (c *catalog) topicName(id metadata.TopicID) string {
	if top, ok := c.image.TopicByID(id); ok {
		return top.Name
	}
	return ""
}

// entryOf is find for an entry of a fetch session.
func (c *catalog) entryOf(e *session.Entry, version int16) (*Partition, error) {
	if version >= topicIDVersion {
		return c.findByID(e.Topic().ID, e.Index())
	}
	return c.find(e.Topic().Name, e.Index())
}

// partition returns the open partition of a log, or nil.
func (c *catalog) partition(id storage.LogID) *Partition {
	tp := c.ids[id.Topic]
	if tp == nil || id.Partition < 0 || int(id.Partition) >= len(tp.partitions) {
		return nil
	}
	return tp.partitions[id.Partition]
}

// sorted lists the open partitions by topic name and index.
func (c *catalog) sorted() []*Partition {
	var out []*Partition
	for _, name := range sortedKeys(c.topics) {
		for _, p := range c.topics[name].partitions {
			if p != nil {
				out = append(out, p)
			}
		}
	}
	return out
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// broker returns a registered broker, or nil.
func (c *catalog) broker(id metadata.NodeID) *BrokerInfo {
	i, ok := slices.BinarySearchFunc(c.brokers, id, func(b BrokerInfo, id metadata.NodeID) int { return int(b.Node) - int(id) })
	if !ok {
		return nil
	}
	return &c.brokers[i]
}

// brokerOf returns a broker's state with respect to one partition: it is not active if the directory of its
// replica is offline, and its disk is full if that directory is.
func (c *catalog) brokerOf(p *Partition, id metadata.NodeID) *BrokerInfo {
	b := c.broker(id)
	if b == nil || c.image.LogDirs(id) == nil {
		return b
	}
	adjusted, dir := *b, c.image.DirState(id, p.topic.ID, p.index)
	adjusted.Active, adjusted.DiskFull = b.Active && !dir.Offline, dir.Full
	return &adjusted
}

// nodeFor returns the cluster state to pass to p's replica, with each broker adjusted by brokerOf. The
// result is valid until the next call.
func (c *catalog) nodeFor(p *Partition) *replica.Node {
	if !c.dirFaults {
		return &c.node
	}
	brokers := append(c.adjusted.Brokers[:0], c.node.Brokers...)
	for i := range c.brokers {
		if b := &c.brokers[i]; b.DirFull || b.DirOffline {
			b = c.brokerOf(p, b.Node)
			brokers[i].Active, brokers[i].DiskFull = b.Active, b.DiskFull
		}
	}
	c.adjusted = c.node
	c.adjusted.Brokers = brokers
	return &c.adjusted
}

// leased reports whether the broker holds the controller's lease, during which no other broker can take
// over its partitions. Reads then need no confirmation of leadership.
func (c *catalog) leased(at Moment) bool { return at.Now < c.lease }

// cleanupEnabled reports whether the cluster's feature level allows retention,
// compaction and the formats that they need.
func (c *catalog) cleanupEnabled() bool { return c.image.FeatureLevel() >= metadata.LevelCleanup }

// inSyncElsewhere reports whether the ISR includes another broker.
func (c *catalog) inSyncElsewhere(p *Partition) bool {
	mp, ok := c.image.Partition(p.topic.ID, p.index)
	return ok && slices.ContainsFunc(mp.ISR, func(n metadata.NodeID) bool { return n != c.node.Self })
}
