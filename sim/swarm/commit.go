package swarm

// CommitMode says how a run uses pawl.commit.
type CommitMode int64

// The values of Config.Commit.
const (
	ISRCommit       CommitMode = iota
	QuorumByDefault            // the brokers' static default is quorum
	QuorumByTopic              // the workloads' topics are created with quorum, and the internal ones get it under load
	SwitchingCommit            // the default is quorum, and a client keeps changing it for the cluster and for single topics
)

// drawCommit gives most clusters of three or more nodes quorum commit, for some of their topics or some of the time.
func (c *Config) drawCommit(seed uint64) {
	if c.Nodes >= 3 {
		c.Commit = deal(seed, "commit", ISRCommit, ISRCommit, ISRCommit, QuorumByDefault, QuorumByDefault,
			QuorumByTopic, SwitchingCommit, SwitchingCommit)[0]
	}
}
