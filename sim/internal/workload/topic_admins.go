package workload

import "github.com/pawlbroker/pawl/workloads/admin"

// adminTopics returns the names of the topics of topicAdmins.
func (s *Set) adminTopics() [2]string {
	return s.boundary().TopicNames(s.Kernel.Stream("admin topics"), [2]string{"admin-0", "admin-1"})
}

// topicAdmins create, configure and delete two topics concurrently.
func topicAdmins(s *Set) hooks {
	if s.Config.Admins == 0 {
		return hooks{}
	}
	topics := s.adminTopics()
	cfg := admin.DefaultConfig(topics[:]...)
	cfg.Clients = int(s.Config.Admins)
	cfg.OperationsPerClient = maxSearchedOperations
	load := must(admin.New(cfg))
	// Apart reports whether the nodes may still disagree during the final reads. They may after a loss of
	// data, because the run then does not wait for them to converge.
	load.Apart = s.DataLost
	return hooks{start: func() { s.startRecorded(load, numberedNames("admin", s.Config.Admins)) }}
}
