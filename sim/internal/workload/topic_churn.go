package workload

import "github.com/pawlbroker/pawl/sim/internal/client/ops"

// topicChurn creates, fills, reads and deletes a topic over and over under one name.
func topicChurn(s *Set) hooks {
	if !s.Config.ChurnsTopic() {
		return hooks{}
	}
	var churn *ops.TopicChurn
	return hooks{
		start: func() {
			id, conns := s.newClient()
			violate := func(what string) { s.Check.Violate("a re-created topic starts empty", "%s", what) }
			turns := s.schedule.ForClient("passer")
			template := s.withTiering(s.NewTopic("passing", 1))
			churn = ops.NewTopicChurn(s.Kernel, conns, turns, id, template, s.Check, s.clientConfig(), violate)
			churn.ProducerExpires = s.Config.Cleanup.ProducerExpiryMillis > 0
			s.background = append(s.background, churn)
		},
		count: func(counts map[string]int64) {
			counts["topic deleted"] = churn.Passed
			counts["topic created again"] = churn.Again
		},
	}
}
