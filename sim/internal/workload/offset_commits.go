package workload

import (
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads/offsets"
)

// offsetCommits commits, fetches and deletes offsets of groups without members.
func offsetCommits(s *Set) hooks {
	run := &s.Config
	if run.Committers == 0 {
		return hooks{}
	}
	cfg := offsets.DefaultConfig("g", mainPartition(0), mainPartition(run.Partitions))
	cfg.Groups = append(cfg.Groups, "other")
	cfg.DeletePerMille = int(run.ForgetPerMille)
	cfg.Clients = int(run.Committers)
	cfg.OperationsPerClient = maxSearchedOperations
	// Also commit offsets for the topics that the admin clients keep creating and deleting.
	if run.Admins > 0 && run.Fleeting > 0 {
		cfg.Fleeting = []history.Partition{{Topic: adminTopic0}, {Topic: adminTopic1}}
	}
	return hooks{start: func() { s.startRecorded(must(offsets.New(cfg)), numberedNames("committer", run.Committers)) }}
}
