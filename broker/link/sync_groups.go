package link

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/advice"
)

const offsetRetentionSetting = "offsets.retention.minutes"

// groupSync is the part of a syncer that copies groups.
type groupSync struct {
	*syncRound
	settings settingSync
	memory   *groupMemory
	followed []*metadata.Topic // the argument of syncGroups
	renews   bool              // the round writes unchanged offsets too
	// positions has the groups' offsets at the end of a final round.
	positions map[kclient.TopicPartition][]position
}

type groupMemory struct {
	// offsets has the groups' offsets on the source, each with the time when it was first read.
	offsets map[groupPartition]offsetSince
	renewAt clock.Instant // when the copied offsets must be written again, so that they do not expire
}

// syncGroups copies the groups' settings, and their offsets in the followed mirrors.
func (s *groupSync) syncGroups(followed []*metadata.Topic) error {
	s.followed = followed
	// The ends come first: what a share group has finished later includes everything below them.
	ends, endsErr := s.mirrorEnds()
	groups, listErr := s.sourceGroups(s.followed)
	s.rememberOffsets(groups, listErr == nil && s.only == nil)
	if s.source.MaxVersions[kmsg.OffsetFetch] < firstOffsetFetchByID {
		if err := s.checkNotRecreated(s.followed...); err != nil {
			return err
		}
	}
	listErr = cmp.Or(listErr, s.findHiddenGroups())
	if _, ok := s.image.Topic(metadata.ConsumerOffsets); !ok && len(groups) > 0 && s.mode != dryRun {
		_, _ = s.dest.FindCoordinator(s.dest.Node, groups[0].ID) // creates the topic early, so that the first commit succeeds
	}
	settingsErr := s.syncGroupSettings(groups)
	localGroups, localErr := s.localGroups(s.followed)
	local := offsetsByGroup(localGroups)
	s.renews = s.mode == periodicSync && s.env.Now() >= s.memory.renewAt
	err := kclient.ForEach(s.env, len(groups), kclient.MaxInFlight, func(i int) error {
		g := groups[i]
		switch err := g.Offsets.FirstErr(); {
		case isDenied(err):
			s.block("group "+g.ID, "missing permission Describe: grant it on the source, or use --exclude-group")
		case errors.Is(err, kerr.UnstableOffsetCommit):
			s.block("group "+g.ID, pendingOffsets)
		case isRejected(err):
			s.block("group "+g.ID, "its offsets are unreadable (%v): leave it out with --exclude-group", err)
		case err != nil:
			return fmt.Errorf("group %s: %w", g.ID, err)
		case s.mode != dryRun:
			return s.copyOffsets(g, local[g.ID], ends)
		}
		return nil
	})
	if s.renews && cmp.Or(err, endsErr, listErr) == nil {
		const renewalsPerRetention = 10
		minutes, _ := strconv.Atoi(s.destSettings[offsetRetentionSetting])
		if minutes < 0 || minutes > 24*60 {
			minutes = 24 * 60
		}
		s.memory.renewAt = s.env.Now().Add(time.Duration(minutes) * time.Minute / renewalsPerRetention)
	}
	if listErr == nil {
		s.noteLocalOffsets(groups, localGroups)
	}
	s.plan.Groups = len(groups)
	if err = cmp.Or(err, endsErr, listErr, settingsErr); err != nil || s.mode != finalSync {
		return err
	}
	return cmp.Or(s.checkGroupsIdle(groups, ends), localErr)
}

// noteLocalOffsets reports the offsets in mirrors that the source lacks. Without members, the group may be from a trial
// read, and would skip records. That prevents a promotion, but raises no alert, since a standby may have readers of its own.
func (s *groupSync) noteLocalOffsets(groups, local []*kclient.Group) {
	onSource, unread := offsetsByGroup(groups), map[string]bool{}
	for _, g := range groups {
		unread[g.ID] = g.Offsets.FirstErr() != nil
	}
	for _, g := range local {
		for _, o := range g.Offsets.Offsets {
			switch _, ok := onSource[g.ID][o.TopicPartition]; {
			case ok || o.Err != nil || unread[g.ID]:
			case g.State != "Empty":
				s.note("group "+g.ID, "has members, and offsets of %s only here", o.Topic)
			default:
				s.addNote(Note{Subject: "group " + g.ID, Blocking: s.mode == finalSync, Text: advice.Sprintf("has offsets of %s only here, which prevents the promotion: "+
					"to continue from them, run `pawl link update %s --exclude-group %s`; if they are from a trial read, or were deleted on the source, run `pawl group delete %s --topic %[1]s`",
					o.Topic, s.link.Name, regexp.QuoteMeta(g.ID), g.ID)})
			}
		}
	}
}

// mirrorEnd is the high watermark of a mirror's partition.
type mirrorEnd struct {
	topic  metadata.TopicID
	offset int64
}

// mirrorEnds omits the partitions that fail.
func (s *groupSync) mirrorEnds() (map[kclient.TopicPartition]mirrorEnd, error) {
	var routes []kclient.Route
	for _, t := range s.followed {
		for p := range s.image.Partitions(t.ID) {
			routes = append(routes, kclient.Route{TopicPartition: kclient.TopicPartition{Topic: t.Name, Partition: p.Index}, TopicID: t.ID, Leader: int32(p.Leader)})
		}
	}
	listed, err := s.dest.ListOffsets(routes, kclient.OffsetQuery{Timestamp: kclient.Latest})
	ends := map[kclient.TopicPartition]mirrorEnd{}
	for i, o := range listed {
		if o.Err == nil {
			ends[routes[i].TopicPartition] = mirrorEnd{routes[i].TopicID, o.Offset}
		}
	}
	return ends, err
}

// sourceGroups returns the selected groups with their offsets in some topics. After an error, some may be missing.
func (s *groupSync) sourceGroups(topics []*metadata.Topic) ([]*kclient.Group, error) {
	reader := groupReader{client: s.source.Client, selects: s.selectsGroup, topics: map[[16]byte]string{}, names: map[string]bool{}, stable: s.mode == finalSync}
	reader.singly = s.source.MaxVersions[kmsg.OffsetFetch] < firstBatchedOffsetFetch
	for _, t := range topics {
		reader.topics[s.source.topics[t.Name].ID], reader.names[t.Name] = t.Name, true
	}
	shards := s.source.topics[metadata.ConsumerOffsets]
	if s.mode != finalSync || shards == nil {
		groups, err := reader.read(s.source.brokers)
		if s.mode == periodicSync && shards != nil && slices.Contains(shards.Leaders, kclient.NoLeader) { // its groups are in no listing
			err = cmp.Or(err, fmt.Errorf("the source's %s: %w", shards.Name, kerr.LeaderNotAvailable))
		}
		return groups, err
	}
	// A broker silently omits the groups of a shard that it does not lead yet, or any more.
	if reader.byShard = s.source.isPawl() && s.source.mayDescribe; reader.byShard {
		return reader.read(shards.Leaders)
	}
	coordinators := slices.Compact(slices.Sorted(slices.Values(shards.Leaders)))
	groups, err := reader.read(coordinators)
	for _, node := range coordinators {
		if now, failure := s.source.topicsAt(node, shards.Name); failure != nil || !slices.Equal(now[shards.Name].Leaders, shards.Leaders) {
			return groups, cmp.Or[error](err, failure, kerr.NotCoordinator)
		}
	}
	return groups, err
}

// offsetTable has the offsets of one group.
type offsetTable map[kclient.TopicPartition]kclient.GroupOffset

func offsetsByGroup(groups []*kclient.Group) map[string]offsetTable {
	tables := map[string]offsetTable{}
	for _, g := range groups {
		tables[g.ID] = offsetTable{}
		for _, o := range g.Offsets.Offsets {
			if o.Err == nil {
				tables[g.ID][o.TopicPartition] = o
			}
		}
	}
	return tables
}

func (s *groupSync) localReader(topics []*metadata.Topic) groupReader {
	reader := groupReader{client: s.dest.Client, selects: s.selectsGroup, topics: map[[16]byte]string{}, names: map[string]bool{}}
	for _, t := range topics {
		reader.topics[t.ID], reader.names[t.Name] = t.Name, true
	}
	return reader
}

// localGroups returns the groups on the destination. A missing offset is only written again, so only a promotion needs all.
func (s *groupSync) localGroups(topics []*metadata.Topic) ([]*kclient.Group, error) {
	var coordinators []int32
	if t, ok := s.image.Topic(metadata.ConsumerOffsets); ok && s.mode != dryRun {
		for p := range s.image.Partitions(t.ID) {
			coordinators = append(coordinators, int32(p.Leader))
		}
	}
	slices.Sort(coordinators)
	return s.localReader(topics).read(slices.Compact(coordinators))
}

// positionOf returns where a group of the source continues in a mirror with the given end.
func (s *groupSync) positionOf(g *kclient.Group, o kclient.GroupOffset, end int64) position {
	if g.Type == kclient.Share && o.ShareLag == 0 && !s.source.isPawl() { // Kafka's start offset trails its lag
		return position{g.ID, end}
	}
	return position{g.ID, min(o.Offset, end)} // a consumer would reset an offset beyond the end
}

// copyOffsets writes the offsets that differ. The final round writes all, which fences delayed commits. So does one
// that renews them: the group has no members here, so they would expire while its members keep them on the source.
func (s *groupSync) copyOffsets(g *kclient.Group, local offsetTable, ends map[kclient.TopicPartition]mirrorEnd) error {
	var changed []kclient.GroupOffset
	for _, o := range g.Offsets.Offsets {
		end, ok := ends[o.TopicPartition]
		if !ok {
			continue
		}
		if o.Offset > end.offset {
			o.Metadata = ""
			if s.mode == finalSync {
				s.note("group "+g.ID, "is at offset %d of %v on the source, which is beyond the end, and continues at %d here", o.Offset, o.TopicPartition, end.offset)
			}
		}
		o.Offset = s.positionOf(g, o, end.offset).offset
		if g.Type == kclient.Share && s.mode == finalSync && o.ShareLag >= 0 && o.ShareLag < end.offset-o.Offset {
			s.note("group "+g.ID, "may get finished records of %s again, since only its start offset is copied", o.Topic)
		}
		o.TopicID = end.topic
		if old, ok := local[o.TopicPartition]; !ok || old.Offset != o.Offset || old.Metadata != o.Metadata || s.mode == finalSync || s.renews && g.Type != kclient.Share {
			changed = append(changed, o)
		}
	}
	return s.writeOffsets(g, changed)
}

func (s *groupSync) writeOffsets(g *kclient.Group, offsets []kclient.GroupOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	switch subject, err := "group "+g.ID, clustermeta.WriteOffsets(s.dest, g.ID, g.Type == kclient.Share, offsets); {
	case errors.Is(err, kerr.PolicyViolation) && s.mode == finalSync && len(offsets) > 1: // may hide another partition's error
		return cmp.Or(s.writeOffsets(g, offsets[:len(offsets)/2]), s.writeOffsets(g, offsets[len(offsets)/2:]))
	case errors.Is(err, kerr.PolicyViolation), clustermeta.HasMembers(err):
		return s.compareOffsets(g, offsets, clustermeta.HasMembers(err))
	case errors.Is(err, kerr.GroupIDNotFound):
		s.block(subject, "has another type here: if you need none of its offsets here, delete it with pawl group delete; otherwise use --exclude-group")
	case isRejected(err):
		s.block(subject, "its offsets are rejected (%v): leave it out with --exclude-group", err)
	case err != nil:
		return fmt.Errorf("%s: %w", subject, err)
	}
	return nil
}

// compareOffsets reports the offsets of a group that clients use here, which the link cannot write. Only members that
// are ahead show that the application has moved. Otherwise it would repeat or skip records, as after a trial read.
func (s *groupSync) compareOffsets(g *kclient.Group, wanted []kclient.GroupOffset, hasMembers bool) error {
	subject := "group " + g.ID
	node, err := s.dest.FindCoordinator(s.dest.Node, g.ID)
	here := []*kclient.Group{{ID: g.ID, Type: g.Type, Coordinator: node}}
	if err == nil {
		err = cmp.Or(s.localReader(s.followed).loadOffsets(here), here[0].Offsets.FirstErr())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", subject, err)
	}
	local := offsetsByGroup(here)[g.ID]
	describe := func(o kclient.GroupOffset) string {
		if old, ok := local[o.TopicPartition]; ok {
			return fmt.Sprintf("is at offset %d of %v here, and at %d on the source", old.Offset, o.TopicPartition, o.Offset)
		}
		return fmt.Sprintf("has no offset of %v here, and %d on the source", o.TopicPartition, o.Offset)
	}
	differing := where(wanted, func(o kclient.GroupOffset) bool {
		old, ok := local[o.TopicPartition]
		return !ok || old.Offset != o.Offset
	})
	switch behind := slices.IndexFunc(differing, func(o kclient.GroupOffset) bool { return local[o.TopicPartition].Offset <= o.Offset }); {
	case len(differing) == 0:
	case !hasMembers:
		s.block(subject, "%s, since a client has committed here: if the application has moved, run `pawl link update %s --exclude-group %s`; "+
			"otherwise run %s", describe(differing[0]), s.link.Name, regexp.QuoteMeta(g.ID), s.resetAdvice(g, differing[0]))
	case behind >= 0:
		s.block(subject, "has members here, and %s: stop them, or use --exclude-group", describe(differing[behind]))
	default:
		s.note(subject, "has members here, so its offsets are not copied: it %s", describe(differing[0]))
	}
	return nil
}

// resetAdvice tells how to return a group to an offset of the source, and keep its offsets in other topics.
func (s *groupSync) resetAdvice(g *kclient.Group, o kclient.GroupOffset) string {
	if g.Type != kclient.Share {
		return advice.Sprintf("`pawl group delete %s --topic %s`, and the link copies its offsets of that topic again", g.ID, o.Topic)
	}
	// The link may write to a share group again only once all of it is deleted.
	if scope := s.topicScope(); len(scope.released)+len(scope.ownTopics) == 0 {
		return advice.Sprintf("`pawl group delete %s`, and the link copies its offsets again", g.ID)
	}
	return seekCommand(g.ID, o.TopicPartition, o.Offset)
}

func seekCommand(group string, p kclient.TopicPartition, offset int64) string {
	return advice.Sprintf("`pawl group seek %s --topic %s --partition %d --to %d`", group, p.Topic, p.Partition, offset)
}
