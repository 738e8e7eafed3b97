package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// What pawl's nodes add to Kafka's requests travels as tagged fields, whose
// numbers begin at FirstTag so that Kafka's own never meet them. A number that
// is the same in a request and its response has nothing to do with it there.
//
// Source: KIP-482.
const FirstTag uint32 = 10000

// The tagged fields that deciders read and write.
const (
	// TagReadIndex of a heartbeat's answer is how far the metadata log was
	// committed when it was given.
	TagReadIndex = FirstTag + 1
	// TagDamaged of a registration or a heartbeat is the logs that have lost records
	// which they acknowledged, as EncodeDamaged has them.
	TagDamaged = FirstTag + 2
	// TagExpiry of a group in the answer to an OffsetFetch of all that it committed is
	// when the first of that expires if nothing happens, as a record's timestamp.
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
	// TagCordoned of a broker in a DescribeCluster response is 1 if it is cordoned.
	TagCordoned = FirstTag + 21
	// tagBalance carries a BalanceRequest or a BalancePlan.
	tagBalance = FirstTag + 22

	// TagReplica of an unclean ElectLeaders request is the replica to elect.
	TagReplica = FirstTag + 71

	// TagClientID of a CreateTopics that auto-creates topics is the client id that quotas charge.
	TagClientID = FirstTag + 40

	// The RequestContext of an Envelope, or of a CreateTopics that auto-creates topics.
	tagListener   = FirstTag + 7
	tagClientHost = FirstTag + 8
	tagPrincipal  = FirstTag + 9
)

// SetTag makes v the value of a tagged field.
func SetTag(t *kmsg.Tags, key uint32, v int64) {
	t.Set(key, binary.BigEndian.AppendUint64(nil, uint64(v)))
}

// GetTag reads what SetTag wrote, and reports whether it is there.
func GetTag(t *kmsg.Tags, key uint32) (int64, bool) {
	p, ok := GetTagBytes(t, key)
	if !ok || len(p) != 8 {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(p)), true
}

// SetTagBytes makes v, which belongs to the field from then on, the value of a
// tagged field.
func SetTagBytes(t *kmsg.Tags, key uint32, v []byte) { t.Set(key, v) }

// GetTagBytes reads what SetTagBytes wrote, and reports whether it is there.
func GetTagBytes(t *kmsg.Tags, key uint32) (v []byte, ok bool) {
	t.Each(func(k uint32, p []byte) {
		if k == key {
			v, ok = p, true
		}
	})
	return v, ok
}
