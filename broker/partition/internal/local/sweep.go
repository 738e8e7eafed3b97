package local

// A Sweep visits every open partition, by topic name and index, in as many steps as their budgets require. It may miss
// partitions that are opened meanwhile, and ends early if the node drains.
type Sweep struct {
	// Visit does the work on a partition, and spends the budget for it. It reports false to be called for that
	// partition again.
	Visit func(*Partition, EventTime, *Output) (finished bool)
	// Done, unless it is nil, follows the last visit.
	Done func(EventTime, *Output)

	topics []*Topic // that remain; nil unless the sweep is running
	index  int      // the next partition of the first
}

// Running reports whether the sweep has begun and not ended.
func (s *Sweep) Running() bool { return s.topics != nil }

// StartSweep runs the first slice of a sweep that is not running.
func (c *Catalog) StartSweep(s *Sweep, at EventTime, out *Output) {
	s.topics, s.index = c.SortedTopics(), 0
	c.continueSweep(s, at, out)
}

func (c *Catalog) continueSweep(s *Sweep, at EventTime, out *Output) {
	for visited := false; len(s.topics) > 0 && !c.Events.Draining; {
		switch partitions := s.topics[0].Partitions; {
		case s.index >= len(partitions):
			s.topics, s.index = s.topics[1:], 0
		case partitions[s.index] == nil:
			s.index++
		case visited && at.Budget.Spent():
			c.Tasks.Continue(at, func(at EventTime, out *Output) { c.continueSweep(s, at, out) })
			return
		default:
			if visited = true; s.Visit(partitions[s.index], at, out) {
				s.index++
			}
		}
	}
	if s.topics = nil; s.Done != nil && !c.Events.Draining {
		s.Done(at, out)
	}
}
