package replication

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// CommitPoint identifies the records that a partition had committed at some time. The zero value stands for none.
type CommitPoint struct {
	end   record.Offset
	chain uint64
}

// LatestCommit returns the end of a partition's committed records in the model.
func (c *clusterModel) LatestCommit(id storage.LogID) CommitPoint {
	committed := c.partitionModel(id).newestEra().committed
	if len(committed) == 0 {
		return CommitPoint{}
	}
	last := &committed[len(committed)-1]
	return CommitPoint{last.id.next, last.chain}
}

// IsCommitted reports whether no election has lost any of the records up to a point.
func (c *clusterModel) IsCommitted(id storage.LogID, point CommitPoint) bool {
	return chainAt(c.partitionModel(id).newestEra().committed, 0, point.end) == point.chain
}

// HasRecords reports whether the model of a node's log has all records up to a point.
func (c *clusterModel) HasRecords(node metadata.NodeID, id storage.LogID, point CommitPoint) bool {
	replica := c.nodes[node-1].replicas[id]
	return point.end == 0 || replica != nil && chainAt(replica.log.entries, replica.log.chainBeforeFirst, point.end) == point.chain
}
