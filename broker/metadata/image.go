package metadata

import (
	"iter"

	"github.com/pawlbroker/pawl/storage/record"
)

// MaxDeleted is how many deleted topic ids an image remembers. A broker that misses an
// older deletion keeps that topic's logs, until pawl cluster dirs purge.
const MaxDeleted = 10_000

// Topic is one topic of an image.
type Topic struct {
	ID         TopicID
	Name       string
	Partitions int32    // the partition count
	Configs    []Config // the topic's overrides, sorted by name
	Trash      Trash
	Mirror     *Mirror // nil unless a cluster link has created the topic
	// FollowsSize means that the user has chosen no replication factor, so the controller adapts it to the brokers.
	FollowsSize bool
}

// Broker is one registered broker.
type Broker = RegisterBroker

// Image is the cluster's metadata at one offset of the metadata log. It is immutable:
// Apply returns a new image that shares unchanged tree nodes with the old one. The zero
// Image is empty.
//
// Callers must not modify the values that an image's pointers refer to. Apply clones the
// trees of the image that it starts from, which is not safe for concurrent use, so images
// derived from one another must stay on one goroutine.
type Image struct {
	offset Offset
	// The trees are nil in the zero Image. The helpers in trees.go that read them treat nil as empty.
	byName         tree[namedTopic]
	byID           tree[keyed[Topic]]
	byCollisionKey tree[collisionEntry]   // by name with '.' replaced by '_', for Collides
	partitions     tree[keyed[Partition]] // by topic id, then index
	replicasByNode tree[replicaKey]       // one entry per replica, by node, for PartitionsOf
	// These three are the subsets of partitions that the methods of the same names return.
	leaderless      tree[keyed[Partition]]
	underReplicated tree[keyed[Partition]]
	reassigning     tree[keyed[Partition]]
	// plannedMoves has the replica moves that the controller has planned and not finished.
	plannedMoves     tree[keyed[PlannedMove]]
	brokers          tree[keyed[Broker]]
	brokerConfigs    tree[brokerConfig]
	tombstones       tree[tombstone] // in order of deletion
	deletedIDs       tree[TopicID]
	logDirs          tree[keyed[LogDirs]] // nil until the first record, like replicaDirs
	replicaDirs      tree[replicaDir]
	remoteLogs       tree[keyed[RemoteLog]] // nil until the first record
	trash            tree[namedTopic]       // the topics whose Trash is set; nil until the first record
	nextTombstoneSeq uint64                 // seq of the next tombstone
	nextProducerID   record.ProducerID
	nextBrokerEpoch  BrokerEpoch
	featureLevel     FeatureLevel // zero until a record sets it
	hashSum          uint64       // the value of Hash

	// These are cloned by the records that change them, not by every Apply.
	acls         ACLSet
	quotas       QuotaSet
	credentials  tree[*SCRAMCredential] // nil until the first record
	groupConfigs tree[ConfigureGroup]   // likewise
	tokens       tree[*DelegationToken] // likewise

	defaults *clusterDefaults // nil until a broker has registered

	links             tree[*Link]
	linkOwners        tree[*LinkOwner]
	mirrorCheckpoints tree[keyed[MirrorCheckpoint]]
}

// tombstone is the id of a deleted topic. seq orders the deletions, so that the oldest is forgotten first.
type tombstone struct {
	seq uint64
	id  TopicID
}

// brokerConfig is one dynamic setting. Its node is a broker, EveryBroker for the cluster-wide defaults,
// or ControllerStaticConfig for the values from the active controller's static configuration.
type brokerConfig struct {
	node        NodeID
	name, value string
}

type collisionEntry struct{ key, name string }

// Offset returns the offset of the last record in the image.
func (m Image) Offset() Offset { return m.offset }

// WithOffset returns the image with its offset replaced. It is for an image loaded from a
// snapshot, and for log entries that have no records.
func (m Image) WithOffset(offset Offset) Image {
	m.offset = offset
	return m
}

// Topic finds a topic by name.
func (m Image) Topic(name string) (*Topic, bool) {
	t, ok := treeGet(m.byName, namedTopic{name: name})
	return t.topic, ok
}

// TopicByID finds a topic by id, even in the trash.
func (m Image) TopicByID(id TopicID) (*Topic, bool) { return treeLookup(m.byID, keyOf(id, 0)) }

// Topics iterates over the topics outside the trash, sorted by name.
func (m Image) Topics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		treeItems(m.byName)(func(t namedTopic) bool { return yield(t.topic) })
	}
}

// TopicCount returns the number of topics.
func (m Image) TopicCount() int { return treeLen(m.byName) }

// Collides returns the topic, if any, whose name differs from name only in the choice
// between '.' and '_'.
func (m Image) Collides(name string) (other string, ok bool) {
	f, ok := treeGet(m.byCollisionKey, collisionEntry{key: collisionKey(name)})
	return f.name, ok && f.name != name
}

// Partition finds one partition.
func (m Image) Partition(id TopicID, index int32) (*Partition, bool) {
	return treeLookup(m.partitions, keyOf(id, index))
}

// Partitions iterates over the partitions of a topic, sorted by index.
func (m Image) Partitions(id TopicID) iter.Seq[*Partition] {
	partitions := m.partitions // capturing m would copy it to the heap
	return func(yield func(*Partition) bool) {
		if partitions == nil {
			return
		}
		partitions.AscendGreaterOrEqual(keyed[Partition]{key: keyOf(id, 0)}, func(p keyed[Partition]) bool {
			return p.value.Topic == id && yield(p.value)
		})
	}
}

// AllPartitions iterates over the partitions of all topics, sorted by topic id and index.
func (m Image) AllPartitions() iter.Seq[*Partition] { return treeValues(m.partitions) }

// PartitionCount returns the number of partitions of all topics.
func (m Image) PartitionCount() int { return treeLen(m.partitions) }

// PartitionsOf iterates over the partitions that have a replica on node, sorted by topic
// id and index.
func (m Image) PartitionsOf(node NodeID) iter.Seq[*Partition] {
	replicas, partitions := m.replicasByNode, m.partitions
	return func(yield func(*Partition) bool) {
		if replicas == nil {
			return
		}
		replicas.AscendGreaterOrEqual(replicaKey{node: node}, func(r replicaKey) bool {
			if r.node != node {
				return false
			}
			p, _ := treeLookup(partitions, r.partitionKey())
			return yield(p)
		})
	}
}

// Leaderless iterates over the partitions without a leader, sorted by topic id and index.
func (m Image) Leaderless() iter.Seq[*Partition] { return treeValues(m.leaderless) }

// LeaderlessCount returns the number of partitions without a leader. Kafka:
// OfflinePartitionsCount.
func (m Image) LeaderlessCount() int { return treeLen(m.leaderless) }

// UnderReplicated iterates over the partitions that are under-replicated, by topic id and index.
func (m Image) UnderReplicated() iter.Seq[*Partition] { return treeValues(m.underReplicated) }

// Reassigning iterates over the partitions with a reassignment in progress, sorted by
// topic id and index.
func (m Image) Reassigning() iter.Seq[*Partition] { return treeValues(m.reassigning) }

// ReassigningCount returns the number of partitions with a reassignment in progress.
func (m Image) ReassigningCount() int { return treeLen(m.reassigning) }

// BrokerConfig returns one dynamic setting of a broker, of EveryBroker or of ControllerStaticConfig.
func (m Image) BrokerConfig(node NodeID, name string) (value string, ok bool) {
	c, ok := treeGet(m.brokerConfigs, brokerConfig{node: node, name: name})
	return c.value, ok
}

// BrokerConfigs returns the dynamic settings of a broker, of EveryBroker or of ControllerStaticConfig,
// sorted by name.
func (m Image) BrokerConfigs(node NodeID) []Config {
	var configs []Config
	if m.brokerConfigs != nil {
		m.brokerConfigs.AscendGreaterOrEqual(brokerConfig{node: node}, func(c brokerConfig) bool {
			if c.node != node {
				return false
			}
			configs = append(configs, Config{c.name, c.value})
			return true
		})
	}
	return configs
}

// Broker finds a registered broker by id.
func (m Image) Broker(node NodeID) (*Broker, bool) { return treeLookup(m.brokers, nodeKey(node)) }

// Brokers iterates over the registered brokers, sorted by id.
func (m Image) Brokers() iter.Seq[*Broker] { return treeValues(m.brokers) }

// BrokerCount returns the number of registered brokers.
func (m Image) BrokerCount() int { return treeLen(m.brokers) }

// ChangedAt returns an offset from which an image includes this state of the broker. It
// is the offset of the batch that last changed the broker, or that of the snapshot that
// the broker was loaded from.
func (r *RegisterBroker) ChangedAt() Offset { return r.changedAt }

// Active reports whether the broker may become leader or join an ISR: it is neither
// fenced nor in controlled shutdown (KIP-841).
func (r *RegisterBroker) Active() bool { return !r.Fenced && !r.InShutdown }

// Stopping reports whether the broker's controlled shutdown is in progress.
func (r *RegisterBroker) Stopping() bool { return r.InShutdown && !r.Fenced }

// NextProducerID returns the lowest producer id that has not been allocated.
func (m Image) NextProducerID() record.ProducerID { return m.nextProducerID }

// NextBrokerEpoch returns the lowest broker epoch that has not been assigned.
func (m Image) NextBrokerEpoch() BrokerEpoch { return m.nextBrokerEpoch }

// Deleted reports whether id is among the last MaxDeleted topics that were deleted. A
// broker may remove a topic's logs only then: an image that merely lacks the topic may be
// stale.
func (m Image) Deleted(id TopicID) bool {
	_, ok := treeGet(m.deletedIDs, id)
	return ok
}

// Records returns a snapshot: the records that rebuild this image, except for its offset,
// from the zero Image.
func (m Image) Records() []Record {
	const counters = 3 // SetFeatureLevel, ProducerIDs and BrokerEpochs
	records := make([]Record, 0, counters+m.BrokerCount()+m.TopicCount()+m.PartitionCount()+treeLen(m.brokerConfigs)+treeLen(m.tombstones))
	if m.featureLevel != 0 {
		records = append(records, &SetFeatureLevel{m.featureLevel})
	}
	for b := range m.Brokers() {
		records = append(records, b)
	}
	// A topic in the trash gives up its name before a later one takes it.
	for t := range m.AllTopics() {
		records = append(records, t.addTopicRecord())
		if t.Trash != (Trash{}) {
			records = append(records, t.TrashRecord(t.Trash))
		}
		for p := range m.Partitions(t.ID) {
			records = append(records, p)
		}
	}
	records = m.appendDirRecords(records)
	for r := range m.RemoteLogs() {
		records = append(records, r)
	}
	for move := range m.PlannedMoves() {
		records = append(records, move)
	}
	for c := range treeItems(m.brokerConfigs) {
		records = append(records, &ConfigureBroker{Node: c.node, Name: c.name, Value: c.value})
	}
	for _, c := range m.retainedDefaults() {
		records = append(records, &retainDefault{Config: c})
	}
	for c := range treeItems(m.groupConfigs) {
		records = append(records, &c)
	}
	for d := range treeItems(m.tombstones) {
		records = append(records, &DeletedTopic{d.id})
	}
	if m.nextProducerID > 0 {
		records = append(records, &ProducerIDs{m.nextProducerID})
	}
	if m.nextBrokerEpoch > 0 {
		records = append(records, &BrokerEpochs{m.nextBrokerEpoch})
	}
	return m.appendLinkRecords(m.appendSecurityRecords(records))
}

func (m Image) appendSecurityRecords(records []Record) []Record {
	for a := range m.acls.All() {
		records = append(records, &ACLChange{ACL: *a})
	}
	for q := range m.quotas.All() {
		records = append(records, q)
	}
	for c := range m.SCRAMCredentials() {
		records = append(records, c)
	}
	for t := range m.DelegationTokens() {
		records = append(records, t)
	}
	if m.HadSCRAMCredentials() && treeLen(m.credentials) == 0 {
		// All credentials have been deleted. The zero record deletes nothing, but applying it creates the
		// tree, so that HadSCRAMCredentials is still true in an image built from this snapshot.
		records = append(records, &SCRAMCredential{})
	}
	return records
}
