package workload

import "github.com/pawlbroker/pawl/workloads/admin"

const adminTopic0, adminTopic1 = "admin-0", "admin-1"

// topicAdmins create, configure and delete two topics concurrently.
func topicAdmins(s *Set) hooks {
	if s.Config.Admins == 0 {
		return hooks{}
	}
	cfg := admin.DefaultConfig(adminTopic0, adminTopic1)
	cfg.Clients = int(s.Config.Admins)
	cfg.OperationsPerClient = maxSearchedOperations
	load := must(admin.New(cfg))
	load.Apart = s.DataLost // the run then does not wait for the nodes to converge
	return hooks{start: func() { s.startRecorded(load, numberedNames("admin", s.Config.Admins)) }}
}
