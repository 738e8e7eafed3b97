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
	"github.com/pawlbroker/pawl/storage/assert"
)

// catalog holds the open partitions and what the broker knows of the cluster.
type catalog struct {
	topics     map[string]*topic
	topicsByID map[metadata.TopicID]*topic // the same topics
	topicOrder []*topic                    // the result of sortedTopics; nil after a change of topics
	node       replica.Node                // the state that this broker's replicas share; its Brokers has the order of brokers
	brokers    []BrokerInfo                // ascending by id
	image      metadata.Image
	leaseEnd   clock.Instant // consumers are served until then

	anyDirFault  bool         // some broker has a full or offline directory
	adjustedNode replica.Node // the last result of nodeFor
}

// find returns an open partition. An offline partition comes with its error.
func (c *catalog) find(name string, index int32) (*Partition, error) {
	p, err := c.findAny(name, index)
	if p != nil && p.topic.inTrash {
		return nil, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, name, index)
	}
	return p, err
}

// findAny is find that includes the trash.
func (c *catalog) findAny(name string, index int32) (*Partition, error) {
	if tp := c.topics[name]; tp != nil && index >= 0 && int(index) < len(tp.partitions) && tp.partitions[index] != nil {
		p := tp.partitions[index]
		return p, p.offlineErr
	}
	if err := metadata.ValidateTopicName(name); err != nil {
		return nil, fmt.Errorf("%w: %v", metadata.ErrUnknownTopic, err)
	}
	if known, ok := c.image.Topic(name); ok && index >= 0 && index < known.Partitions {
		return nil, fmt.Errorf("%w: this node has no replica of %s-%d", replica.ErrNotLeader, name, index)
	}
	return nil, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, name, index)
}

// findByID is find for a topic that is named by its id.
func (c *catalog) findByID(id metadata.TopicID, index int32) (*Partition, error) {
	if p := c.partition(storage.LogID{Topic: id, Partition: index}); p != nil && !p.topic.inTrash {
		return p, p.offlineErr
	}
	known, ok := c.image.LiveTopicByID(id)
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopicID, id)
	case index >= 0 && index < known.Partitions:
		return nil, fmt.Errorf("%w: this node has no replica of %s-%d", replica.ErrNotLeader, known.Name, index)
	}
	return nil, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, known.Name, index)
}

// findLeader returns a partition that this broker leads, or nil.
func (c *catalog) findLeader(name string, index int32) *Partition {
	if p, err := c.find(name, index); err == nil && p.replica.Leading() {
		return p
	}
	return nil
}

// topicName returns the name of a topic, or "" if the id is unknown.
func (c *catalog) topicName(id metadata.TopicID) string {
	if known, ok := c.image.LiveTopicByID(id); ok {
		return known.Name
	}
	return ""
}

// findByEntry is find for an entry of a fetch session.
func (c *catalog) findByEntry(e *session.Entry, version int16) (*Partition, error) {
	if version >= topicIDVersion {
		return c.findByID(e.Topic().ID, e.Index())
	}
	return c.find(e.Topic().Name, e.Index())
}

// partition returns the open partition of a log, or nil.
func (c *catalog) partition(id storage.LogID) *Partition {
	tp := c.topicsByID[id.Topic]
	if tp == nil || id.Partition < 0 || int(id.Partition) >= len(tp.partitions) {
		return nil
	}
	return tp.partitions[id.Partition]
}

// stillOpen reports whether p has not been dropped. The broker may have a newer replica of the same
// partition, which is another Partition.
func (c *catalog) stillOpen(p *Partition) bool { return c.partition(p.logID()) == p }

// sortedPartitions lists the open partitions by topic name and index.
func (c *catalog) sortedPartitions() []*Partition {
	var out []*Partition
	for _, tp := range c.sortedTopics() {
		for _, p := range tp.partitions {
			if p != nil {
				out = append(out, p)
			}
		}
	}
	return out
}

// sortedTopics lists the topics by name. The caller must not modify the result.
func (c *catalog) sortedTopics() []*topic {
	if c.topicOrder == nil && len(c.topics) > 0 {
		for _, name := range slices.Sorted(maps.Keys(c.topics)) {
			c.topicOrder = append(c.topicOrder, c.topics[name])
		}
	}
	assert.That(len(c.topicOrder) == len(c.topics), "partition: the order of topics is stale")
	return c.topicOrder
}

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
	// LogDirs is nil for a broker that has always had one directory. Its state is the same for all partitions.
	if b == nil || c.image.LogDirs(id) == nil {
		return b
	}
	dir := c.image.DirState(id, p.topic.ID, p.index)
	adjusted := *b
	adjusted.Active = b.Active && !dir.Offline
	adjusted.DiskFull = dir.Full
	return &adjusted
}

// nodeFor returns the cluster state to pass to p's replica, with each broker adjusted by brokerOf. The
// result is valid until the next call.
func (c *catalog) nodeFor(p *Partition) *replica.Node {
	if !c.anyDirFault {
		return &c.node
	}
	brokers := append(c.adjustedNode.Brokers[:0], c.node.Brokers...)
	for i := range c.brokers {
		if b := &c.brokers[i]; b.DirFull || b.DirOffline {
			b = c.brokerOf(p, b.Node)
			brokers[i].Active, brokers[i].DiskFull = b.Active, b.DiskFull
		}
	}
	c.adjustedNode = c.node
	c.adjustedNode.Brokers = brokers
	return &c.adjustedNode
}

// hasLease reports whether the broker holds the controller's lease, during which no other broker can take
// over its partitions. Reads then need no confirmation of leadership.
func (c *catalog) hasLease(at Moment) bool { return at.Now < c.leaseEnd }

// cleanupEnabled reports whether the cluster's feature level allows retention,
// compaction and the formats that they need.
func (c *catalog) cleanupEnabled() bool { return c.image.FeatureLevel() >= metadata.LevelCleanup }

// inSyncElsewhere reports whether the ISR includes another broker.
func (c *catalog) inSyncElsewhere(p *Partition) bool {
	mp, ok := c.image.Partition(p.topic.ID, p.index)
	return ok && slices.ContainsFunc(mp.ISR, func(n metadata.NodeID) bool { return n != c.node.Self })
}
