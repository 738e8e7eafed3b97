package offline

import (
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/host"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/survivor"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A catalog is what a data directory's metadata log says about its partitions.
type catalog struct {
	image metadata.Image
	node  metadata.NodeID
	err   error // why the metadata log is unreadable, which leaves the image empty
	// inCluster says that the node has, or may have, been in a cluster with others.
	inCluster bool
}

func readCatalog(fsys vfs.FS) catalog {
	// survivor.Read replays the metadata log of a stopped node. An unreadable identity is left empty.
	d, err := survivor.Read(fsys)
	identity, _, _ := host.CheckIdentity(fsys)
	// Only the directory with the metadata log records a quorum id. Without that log, nothing shows that the
	// node was alone, so it is assumed to be in a cluster.
	inCluster := identity.QuorumID != "" || errors.Is(err, quorum.ErrNoLog)
	if err != nil {
		return catalog{err: err, inCluster: inCluster}
	}
	return catalog{image: d.Image, node: d.Node(), inCluster: inCluster}
}

// assigned reports whether the metadata assigns a log to the directory dir. first is true for the
// directory with the metadata log, which also holds the logs that have no assignment.
func (c catalog) assigned(id storage.LogID, dir host.Identity, first bool) bool {
	assigned := c.image.AssignedDir(c.node, id.Topic, id.Partition)
	return assigned == dir.Bytes() || first && assigned == metadata.DirID{}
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

// foreign reports whether a log seems to come from another cluster: its topic neither exists nor is among
// the recently deleted ones. It is false if the image has no brokers, as when the metadata log is
// unreadable.
func (c catalog) foreign(id storage.LogID) bool {
	_, exists := c.image.TopicByID(id.Topic)
	return c.image.BrokerCount() > 0 && !exists && !c.image.Deleted(id.Topic)
}
