package offline

import (
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A catalog is the cluster metadata as a stopped node last knew it, read from its metadata log. Partition
// logs are stored under topic ids, so the offline commands need it to name a topic, and to tell whether a log
// belongs in the directory where it was found. They also work without it: if the metadata log is unreadable,
// err is set and the image is empty.
type catalog struct {
	image metadata.Image
	node  metadata.NodeID
	err   error // why the metadata log is unreadable
	// inCluster says that the node is or may be part of a cluster with other nodes, which may then have
	// replicas of its partitions.
	inCluster bool
}

// readCatalog reads the catalog from the data directory that holds the metadata log.
func readCatalog(fsys vfs.FS) catalog {
	// quorumrecovery.Read replays the metadata log. The identity is the content of meta.properties; if it is
	// unreadable, the zero value is used.
	stopped, err := quorumrecovery.Read(fsys)
	identity, _, _ := host.CheckIdentity(fsys)
	// A quorum id in the identity shows that the node has been in a cluster. Only the directory with the
	// metadata log records one. If this directory lacks that log, nothing proves that the node was alone, so
	// assume that it was not.
	inCluster := identity.QuorumID != "" || errors.Is(err, quorum.ErrNoLog)
	if err != nil {
		return catalog{err: err, inCluster: inCluster}
	}
	return catalog{image: stopped.Image, node: stopped.Node(), inCluster: inCluster}
}

// isAssignedTo reports whether the metadata places the log id in the data directory with the given identity. A log
// for which the metadata names no directory belongs in the one that holds the metadata log; isMetadataDir
// says that this is that directory.
func (c catalog) isAssignedTo(id storage.LogID, identity host.Identity, isMetadataDir bool) bool {
	dir := c.image.AssignedDir(c.node, id.Topic, id.Partition)
	return dir == identity.Bytes() || isMetadataDir && dir == metadata.DirID{}
}

// topicName returns the name of a log's topic or, if that is unknown, its id as in file names.
func (c catalog) topicName(id storage.LogID) string {
	if t, ok := c.image.TopicByID(id.Topic); ok {
		return t.Name
	}
	return hex.EncodeToString(id.Topic[:])
}

func (c catalog) partitionName(id storage.LogID) string {
	return fmt.Sprintf("%s-%d", c.topicName(id), id.Partition)
}

// uploaded returns the offsets [start, end) of a log that are in the object store, or zeros.
func (c catalog) uploaded(id storage.LogID) (start, end record.Offset) {
	remote := c.image.RemoteLog(id.Topic, id.Partition)
	if remote == nil || len(remote.Objects) == 0 {
		return 0, 0
	}
	return remote.Start, remote.End()
}

// isForeign reports whether a log seems to come from another cluster: its topic neither exists nor is among
// the recently deleted ones. It is false if the image has no brokers, as when the metadata log is
// unreadable.
func (c catalog) isForeign(id storage.LogID) bool {
	_, exists := c.image.TopicByID(id.Topic)
	return c.image.BrokerCount() > 0 && !exists && !c.image.Deleted(id.Topic)
}
