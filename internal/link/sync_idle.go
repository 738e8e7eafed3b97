package link

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/kclient"
)

type groupPartition struct {
	group string
	kclient.TopicPartition
}

type offsetSince struct {
	offset int64
	since  clock.Instant
}

// rememberOffsets updates syncMemory.offsets. If the groups are all that the link copies, it forgets the others.
func (s *syncer) rememberOffsets(groups []*kclient.Group, areAll bool) {
	old := s.memory.offsets
	if areAll || old == nil {
		s.memory.offsets = map[groupPartition]offsetSince{}
	}
	for _, g := range groups {
		for _, o := range g.Offsets.Offsets {
			key := groupPartition{g.ID, o.TopicPartition}
			seen, ok := old[key]
			if !ok || seen.offset != o.Offset {
				seen = offsetSince{o.Offset, s.env.Now()}
			}
			s.memory.offsets[key] = seen
		}
	}
}

// checkGroupsIdle blocks a promotion while a group may still advance on the source. It would read those records twice.
// A consumer with manual assignment is no member, so only its commits show it.
func (s *syncer) checkGroupsIdle(copied []*kclient.Group, ends map[kclient.TopicPartition]mirrorEnd) error {
	minIdle := 3 * s.env.Tuning.Quiet // longer than the default of auto.commit.interval.ms
	before, began := offsetsByGroup(copied), s.env.Now()
	groups, err := s.sourceGroups(s.followed)
	s.source.Describe(slices.DeleteFunc(slices.Clone(groups), func(g *kclient.Group) bool { return g.State == "Empty" || len(g.Offsets.Offsets) == 0 })...)
	s.positions = map[kclient.TopicPartition][]position{}
	for _, g := range groups {
		if failure := cmp.Or(g.Offsets.FirstErr(), g.Err); kclient.Retriable(failure) {
			err = cmp.Or(err, fmt.Errorf("group %s: %w", g.ID, failure))
			continue
		}
		for _, o := range g.Offsets.Offsets {
			end := ends[o.TopicPartition].offset
			s.positions[o.TopicPartition] = append(s.positions[o.TopicPartition], s.positionOf(g, o, end))
			unfinished := o.Offset < end && (g.Type != kclient.Share || o.ShareLag != 0)
			reads := func(m kclient.Member) bool {
				return g.State != "Stable" || slices.Contains(m.Assignment, o.TopicPartition)
			}
			switch old, ok := before[g.ID][o.TopicPartition]; {
			case !ok || old.Offset != o.Offset || unfinished && slices.ContainsFunc(g.Members, reads):
				s.block("group "+g.ID, "is still consuming %s on the source: stop it, or let it finish", o.Topic)
			case unfinished && g.Type != kclient.Share && began.Sub(s.memory.offsets[groupPartition{g.ID, o.TopicPartition}].since) < minIdle:
				s.block("group "+g.ID, "may still be consuming %s on the source, since the link has not seen its offsets rest for %v: stop it, or let it finish",
					o.Topic, minIdle.Round(time.Millisecond))
			}
		}
	}
	return err
}
