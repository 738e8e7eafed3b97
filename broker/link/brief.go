package link

// Most periodic rounds of a large link are brief. They copy ACLs, offsets, schemas, quotas, new topics and new partitions like
// any other, but leave out what costs the most for each mirror: its settings, and the checks of its retention and compaction.

import "slices"

const (
	// partitionsPerRound is for how many partitions the rounds do that work on average.
	partitionsPerRound = 1000
	// maxBriefRounds leaves a minute between the others, at the default interval.
	maxBriefRounds = 11
)

// scheduleBriefRounds follows a round. None is brief after a problem, so that its note stays until the problem has gone.
func (s *syncer) scheduleBriefRounds(err error) {
	switch {
	case err != nil || s.mode != periodicSync || slices.ContainsFunc(s.plan.Notes, func(n Note) bool { return n.Blocking }):
		s.memory.briefRounds = 0
	case s.brief:
		s.memory.briefRounds--
	default:
		partitions := 0
		for _, t := range s.topics.followed {
			partitions += int(t.Partitions)
		}
		s.memory.briefRounds = min((partitions-1)/partitionsPerRound, maxBriefRounds)
	}
}

// carryTopicNotes remembers the notes from an index on, which are about the topics' settings. A brief round repeats them.
func (s *topicSync) carryTopicNotes(from int) {
	if s.brief {
		s.plan.Notes = append(s.plan.Notes, s.memory.topicNotes...)
	}
	s.memory.topicNotes = slices.Clone(s.plan.Notes[from:])
}
