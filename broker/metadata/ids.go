// Package metadata defines the cluster's metadata (brokers, topics, partitions, configs
// and the feature level) and the records that change it. An Image is the immutable
// state at one offset of the metadata log; Apply returns the next one.
package metadata

import (
	"encoding/base64"
)

// NodeID is the id of a broker or controller.
type NodeID int32

// NoNode stands for no node, such as the leader of a leaderless partition.
const NoNode NodeID = -1

// TopicID identifies a topic permanently: a topic that is recreated under the same name
// gets a new id. No topic has the zero id.
type TopicID [16]byte

// String formats the id as Kafka does, in 22 characters of URL-safe base64.
func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }
