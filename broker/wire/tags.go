package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FirstTag is the lowest number of the tagged fields by which pawl extends Kafka's
// messages. It is high enough to avoid Kafka's own tags. A request and its response have
// separate tag namespaces.
//
// Source: KIP-482.
const FirstTag uint32 = 10000

// pawl's tagged fields. Each comment names the message that has the field: a heartbeat is a BrokerHeartbeat request,
// and a registration is a BrokerRegistration request. Tags of different messages may share a number.
const (
	// TagReadIndex of a heartbeat response is the committed offset of the metadata log at
	// the time of the response.
	TagReadIndex = FirstTag + 1
	// TagCorrupt of a registration or a heartbeat lists the logs that have lost acknowledged
	// records; see EncodeCorrupt.
	TagCorrupt = FirstTag + 2
	// TagExpiry of a group, in the response to an OffsetFetch for all its offsets, is the
	// timestamp at which the first of them is due to expire.
	TagExpiry = FirstTag + 3
	// TagMaxLevel of a heartbeat is the highest feature level that the broker supports.
	TagMaxLevel = FirstTag + 4
	// TagTime is the broker's wall clock in a heartbeat and the cluster time in its
	// response, in milliseconds since 1970.
	TagTime = FirstTag + 5
	// TagDiskFull of a heartbeat is 1 while the broker's disk is full.
	TagDiskFull = FirstTag + 6
	// TagInterval of a heartbeat is the broker's heartbeat interval in milliseconds, if it
	// is longer than the default.
	TagInterval = FirstTag + 7
	// TagDegraded of a heartbeat is 1 while the broker predicts its own failure.
	TagDegraded = FirstTag + 60

	// TagKeptLogs of a registration is 1 if the broker has its partition logs, although its
	// directory id may be new because it has lost its metadata log.
	TagKeptLogs = FirstTag + 77

	// TagRole of a registration or a heartbeat is the node's metadata.Role, if it has one.
	TagRole = FirstTag + 20
	// TagCordoned of a broker in a DescribeCluster response is 1 if it is closed to new replicas. That of a
	// registration or heartbeat is the node's metadata.NodeDirsConfig. On a resource of IncrementalAlterConfigs, it asks
	// to lift a static cordon too.
	TagCordoned = FirstTag + 21
	// tagBalance carries a BalanceRequest or a BalancePlan.
	tagBalance = FirstTag + 22

	// tagTrash carries a TrashRequest or a TrashListing.
	tagTrash = FirstTag + 130
	// TagTrashEvict of a heartbeat has the concatenated ids of the topics whose space in the trash the broker needs.
	TagTrashEvict = FirstTag + 130
	// TagTrashSkip of a resource in an IncrementalAlterConfigs request is 1 to apply its lowered retention at once.
	TagTrashSkip = FirstTag + 130
	// TagTrashReplicas of a DescribeLogDirs request is 1 to include the replicas of the topics in the trash.
	TagTrashReplicas = FirstTag + 130
	// TagTrashNotice of a result of DeleteTopics or IncrementalAlterConfigs is a text that says what the trash has kept.
	TagTrashNotice = FirstTag + 131

	// tagEffects is described at AskForEffects.
	tagEffects = FirstTag + 170
	// TagDefaults of a registration or a heartbeat is the DataDefaults of the node's static configuration.
	TagDefaults = FirstTag + 171
	// TagVerified of a heartbeat lists the logs that the broker has found intact, for the reassignments that wait for that.
	// In the controller's DescribeLogDirs it lists logs to verify, and in the response those of them that are intact.
	TagVerified = FirstTag + 175

	// TagMaxBehind of a partition in an AlterPartition request is how many members of the new ISR may lack a committed record.
	TagMaxBehind = FirstTag + 180

	// TagReplica of an unclean ElectLeaders request is the replica to elect.
	TagReplica = FirstTag + 71

	// TagNoStore of a heartbeat is 1 while the cluster has tiered topics, and the broker cannot use their object store.
	TagNoStore = FirstTag + 90
	// TagStoreClaims of a DescribeCluster request asks for the same tag in the response, which identifies the cluster's
	// claims to its object store.
	TagStoreClaims = FirstTag + 91
	// TagRemoteTopic of a topic in a CreateTopics request has the id and the uploaded records that the topic takes over.
	TagRemoteTopic = FirstTag + 92
	// TagStoreID accompanies TagRemoteTopic, and TagStoreClaims in a response. It identifies the store with the objects.
	TagStoreID = FirstTag + 95
	// The range of a SkipLostRequest.
	tagSkipFrom = FirstTag + 93
	tagSkipTo   = FirstTag + 94

	// TagClientID of a CreateTopics that auto-creates topics is the client id that quotas charge.
	TagClientID = FirstTag + 40

	// The RequestContext of an Envelope, or of a CreateTopics that auto-creates topics.
	tagListener   = FirstTag + 7
	tagClientHost = FirstTag + 8
	tagPrincipal  = FirstTag + 9
)

// SetTag sets a tagged field to an integer.
func SetTag(t *kmsg.Tags, key uint32, v int64) {
	t.Set(key, binary.BigEndian.AppendUint64(nil, uint64(v)))
}

// GetTag returns the integer that SetTag stored, and whether it is present.
func GetTag(t *kmsg.Tags, key uint32) (int64, bool) {
	p, ok := GetTagBytes(t, key)
	if !ok || len(p) != 8 {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(p)), true
}

// SetTagBytes sets a tagged field to v, and takes ownership of v.
func SetTagBytes(t *kmsg.Tags, key uint32, v []byte) { t.Set(key, v) }

// GetTagBytes returns the value of a tagged field, and whether it is present.
func GetTagBytes(t *kmsg.Tags, key uint32) (v []byte, ok bool) {
	t.Each(func(k uint32, p []byte) {
		if k == key {
			v, ok = p, true
		}
	})
	return v, ok
}
