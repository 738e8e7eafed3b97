package replication

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Host gives the checker what only the simulator knows. Nodes are numbered from 0.
type Host struct {
	// Modelled reports whether a topic is subject to retention or compaction.
	Modelled func(topic string) bool
	// Replicated, if set, gets each batch of a modelled topic that a high watermark passes.
	Replicated func(history.Partition, *cleanup.Batch)
	// ReserveBytes is pawl.disk.reserve.bytes, the free space that produce requests must leave on a disk.
	ReserveBytes int64
	// ProducerExpiryMillis is set if producer ids can expire within the run. Each replica
	// expires them by its own clock, so their producer states are not comparable.
	ProducerExpiryMillis int64
	// Clock bounds the time by which a correct node expires data.
	Clock cleanup.Clock
	// StartClock, if set, returns the present by the earliest clock with which a running node may have started. It
	// reports false if that clock was not behind.
	StartClock func(node int) (record.Timestamp, bool)
	// Now, if set, reads the monotonic clock of a running node. It needs Image.
	Now func(node int) clock.Instant
	// View returns a running node's current view of a log.
	View func(node int, id storage.LogID) storage.View
	// Status, if set, returns a running node's current status of a replica, which the checker otherwise sees after each step.
	Status func(node int, id storage.LogID) (partition.Summary, bool)
	// TopicConfig returns a topic's configuration as a running node knows it now.
	TopicConfig func(node int, id metadata.TopicID) metadata.TopicConfig
	// ReadFile returns a file's content without a call to the node's disk.
	ReadFile func(node int, name string) []byte
	// HasFailedReads, if set, reports whether a node's disks have ever failed to read or to open a file.
	HasFailedReads func(node int) bool

	// SetAside, if set, returns the contents of a log's files in storage.SetAsideDir, on all disks. It needs Image.
	SetAside func(node int, id storage.LogID) []byte

	// A host whose nodes have several disks must set the following.

	// ReadFileIn replaces ReadFile.
	ReadFileIn func(node int, dir job.Dir, name string) []byte
	// AssignedDir returns the disk that an image assigns to a replica, unless it is gone.
	AssignedDir func(node int, image metadata.Image, id storage.LogID) (job.Dir, bool)
	// Image returns a running node's metadata.
	Image func(node int) metadata.Image

	// A host with an object store must set Image and the following.

	// ReadObject returns an object without a request to the store.
	ReadObject func(key string) (data []byte, ok bool)
	// ResolveConfig returns a topic's configuration in an image.
	ResolveConfig func(metadata.Image, *metadata.Topic) metadata.TopicConfig
	// FollowersSkipUploaded says that follower.fetch.last.tiered.offset.enable is true throughout the run.
	FollowersSkipUploaded bool
	// StoreDisturbed, if set, reports whether the store has had a fault.
	StoreDisturbed func() bool
}
