package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// CommitMode says how a run uses pawl.commit.
type CommitMode int64

// The values of Config.Commit.
const (
	ISRCommit       CommitMode = iota
	QuorumByDefault            // the brokers' static default is quorum
	QuorumByTopic              // the workloads' topics are created with quorum, and the internal ones get it under load
	SwitchingCommit            // the default is quorum, and a client keeps changing it for the cluster and for single topics
)

// drawCommit gives a third of the clusters of three or more nodes quorum commit. It favours those with three replicas,
// since the others get a third only by a reassignment.
func (c *Config) drawCommit(seed uint64) {
	rng, oneIn := kernel.Stream(seed, "swarm commit"), 8
	if c.Replication >= 3 {
		oneIn = 2
	}
	if c.Nodes >= 3 && rng.IntN(oneIn) == 0 {
		c.Commit = oneOf(rng, QuorumByDefault, QuorumByDefault, QuorumByTopic, SwitchingCommit, SwitchingCommit)
	}
}
