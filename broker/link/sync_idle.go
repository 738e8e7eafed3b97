package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

type groupPartition struct {
	group string
	kclient.TopicPartition
}

type offsetSince struct {
	offset int64
	since  clock.Instant
}

// rememberOffsets updates groupMemory.offsets. If the groups are all that the link copies, it forgets the others.
func (s *groupSync) rememberOffsets(groups []*kclient.Group, areAll bool) {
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
func (s *groupSync) checkGroupsIdle(copied []*kclient.Group, ends map[kclient.TopicPartition]mirrorEnd) error {
	minIdle := 3 * s.env.Tuning.Quiet // longer than the default of auto.commit.interval.ms
	before, began := offsetsByGroup(copied), s.env.Now()
	if err := s.findPendingOffsets(copied, s.followed); err != nil { // first, so that the next reading has what commits meanwhile
		return err
	}
	groups, err := s.sourceGroups(s.followed)
	s.source.Describe(where(groups, func(g *kclient.Group) bool { return g.State != "Empty" })...)
	s.positions = map[kclient.TopicPartition][]position{}
	for _, g := range groups {
		if failure := cmp.Or(g.Offsets.FirstErr(), g.Err); kclient.Retriable(failure) {
			err = cmp.Or(err, fmt.Errorf("group %s: %w", g.ID, failure))
			continue
		}
		for _, m := range g.Members {
			for _, p := range m.Assignment {
				if _, ok := before[g.ID][p]; !ok && ends[p].offset > 0 && g.Type != kclient.Share {
					s.block("group "+g.ID, "is consuming %s on the source, and has not committed in each partition: stop it%s", p.Topic, staticAdvice(g))
				}
			}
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
				s.block("group "+g.ID, "is still consuming %s on the source: stop it, or let it finish%s", o.Topic, staticAdvice(g))
			case unfinished && g.Type != kclient.Share && began.Sub(s.memory.offsets[groupPartition{g.ID, o.TopicPartition}].since) < minIdle:
				s.block("group "+g.ID, "may still be consuming %s on the source, since the link has not seen its offsets rest for %v: stop it, or let it finish",
					o.Topic, minIdle.Round(time.Millisecond))
			}
		}
	}
	return err
}

// staticAdvice explains why a group may have a member although its consumers have stopped.
func staticAdvice(g *kclient.Group) string {
	for _, m := range g.Members {
		if m.InstanceID != nil {
			return fmt.Sprintf("; a static member such as %q remains until its session has expired, so wait for that with a longer --timeout", *m.InstanceID)
		}
	}
	return ""
}

const pendingOffsets = "has offsets in an open transaction on the source"

// maxNamedPartitions limits the size of an OffsetFetch request and its response.
const maxNamedPartitions = 1000

// namedPartitions is the topics of one OffsetFetch request, in the forms of the newer and the older versions.
type namedPartitions struct {
	batched []kmsg.OffsetFetchRequestGroupTopic
	single  []kmsg.OffsetFetchRequestTopic
}

// namePartitions divides all partitions of the topics among requests.
func (s *groupSync) namePartitions(topics []*metadata.Topic) (parts []namedPartitions) {
	room := 0
	for _, t := range topics {
		source := s.source.topics[t.Name]
		for next := 0; next < len(source.Leaders); {
			if room == 0 {
				parts, room = append(parts, namedPartitions{}), maxNamedPartitions
			}
			partitions := make([]int32, min(room, len(source.Leaders)-next))
			for i := range partitions {
				partitions[i] = int32(next + i)
			}
			next, room = next+len(partitions), room-len(partitions)
			part := &parts[len(parts)-1]
			part.batched = append(part.batched, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Name, TopicID: source.ID, Partitions: partitions})
			part.single = append(part.single, kmsg.OffsetFetchRequestTopic{Topic: t.Name, Partitions: partitions})
		}
	}
	return parts
}

// withOpenTransactions returns the groups whose partition of __consumer_offsets may have an open transaction. Those are all
// if the link may not describe that topic. ListTransactions would silently omit what the link's user may not describe.
func (s *groupSync) withOpenTransactions(groups []*kclient.Group) ([]*kclient.Group, error) {
	shards := s.source.topics[metadata.ConsumerOffsets]
	if len(groups) == 0 || shards == nil || len(shards.Leaders) == 0 {
		return groups, nil
	}
	routes := make([]kclient.Route, len(shards.Leaders))
	for i := range routes {
		routes[i] = shards.Route(int32(i))
	}
	// In this order, a commit between the readings does not look like a transaction.
	ends, endsErr := s.source.ListOffsets(routes, queryHighWatermark)
	stable, stableErr := s.source.ListOffsets(routes, queryStable)
	if err := cmp.Or(endsErr, stableErr); kclient.Retriable(err) {
		return nil, fmt.Errorf("the source's %w", err)
	}
	return where(groups, func(g *kclient.Group) bool {
		i := metadata.GroupPartition(g.ID, int32(len(routes)))
		return ends[i].Offset < 0 || stable[i].Offset < ends[i].Offset
	}), nil
}

// findPendingOffsets blocks on each group that has an offset of the topics in an open transaction. It names every
// partition, since a request for all offsets omits those that have no committed one.
func (s *groupSync) findPendingOffsets(groups []*kclient.Group, topics []*metadata.Topic) error {
	parts := s.namePartitions(topics)
	groups = where(groups, func(g *kclient.Group) bool { return g.Type != kclient.Share && !isRejected(g.Offsets.Err) })
	groups, err := s.withOpenTransactions(groups)
	if err != nil {
		return err
	}
	return kclient.ForEach(s.env, len(groups), kclient.MaxInFlight, func(i int) error {
		g := groups[i]
		for _, part := range parts {
			results, err := s.source.OffsetFetch(g.Coordinator, &kmsg.OffsetFetchRequest{
				Group: g.ID, Topics: part.single, RequireStable: true,
				Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.ID, MemberEpoch: -1, Topics: part.batched}},
			})
			if err == nil {
				err = results[0].FirstErr()
			}
			if errors.Is(err, kerr.UnstableOffsetCommit) {
				s.block("group "+g.ID, pendingOffsets)
				break
			} else if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
				return fmt.Errorf("group %s: %w", g.ID, err)
			}
		}
		return nil
	})
}
