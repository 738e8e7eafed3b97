// Package metadata defines the cluster's metadata (brokers, topics, partitions, configs
// and the feature level) and the records that change it. An Image is the immutable
// state at one offset of the metadata log; Apply returns the next one.
//
// The package uses these terms:
//   - A snapshot is the list of records that rebuilds an image from the empty one (Image.Records).
//   - An image keeps its entities in copy-on-write B-trees. The method that applies a record changes a clone
//     of the image. It calls removeFromHash and addToHash to maintain Image.Hash, a checksum of the snapshot.
//   - The feature level (pawl.version) selects the formats that a cluster may use, as Kafka's metadata.version
//     does. The constants whose names begin with Level are its values.
//   - A ConfigDef defines a setting. A static setting comes from a broker's startup configuration, and a
//     dynamic one from the metadata log. An override is a value that is set for one topic or group.
//   - Two pseudo-nodes hold settings that belong to no single broker. EveryBroker has the cluster-wide dynamic
//     defaults, and ControllerStaticConfig the values that only the active controller writes.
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
