package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/clustermeta"
	"github.com/pawlbroker/pawl/internal/kclient"
)

// syncGroups copies the groups' settings, and their offsets in the followed mirrors.
func (s *syncer) syncGroups() error {
	// The ends come first: what a share group has finished later includes everything below them.
	ends, endsErr := s.mirrorEnds()
	groups, listErr := s.sourceGroups()
	if s.source.MaxVersions[kmsg.OffsetFetch] < firstOffsetFetchByID {
		if err := s.checkNotRecreated(s.followed...); err != nil {
			return err
		}
	}
	if !s.source.mayDescribe {
		s.note(partGroups, "without Describe on the source cluster, the link sees only the groups that it may describe")
	}
	if _, ok := s.image.Topic(metadata.ConsumerOffsets); !ok && len(groups) > 0 && s.mode != dryRun {
		_, _ = s.dest.FindCoordinator(s.dest.Node, groups[0].ID) // creates the topic early, so that the first commit succeeds
	}
	settingsErr := s.syncGroupSettings(groups)
	local := s.localOffsets()
	err := kclient.ForEach(s.env, len(groups), kclient.MaxInFlight, func(i int) error {
		g := groups[i]
		switch err := g.Offsets.FirstErr(); {
		case isDenied(err):
			s.block("group "+g.ID, "missing permission Describe: grant it on the source, or use --exclude-group")
		case errors.Is(err, kerr.UnstableOffsetCommit):
			s.block("group "+g.ID, "has offsets in an open transaction on the source")
		case isRejected(err):
			s.block("group "+g.ID, "its offsets are unreadable (%v): leave it out with --exclude-group", err)
		case err != nil:
			return fmt.Errorf("group %s: %w", g.ID, err)
		case s.mode != dryRun:
			return s.copyOffsets(g, local[g.ID], ends)
		}
		return nil
	})
	s.plan.Groups = len(groups)
	if err = cmp.Or(err, endsErr, listErr, settingsErr); err != nil || s.mode != finalSync {
		return err
	}
	return s.checkGroupsIdle(groups, ends)
}

// mirrorEnd is the high watermark of a mirror's partition.
type mirrorEnd struct {
	topic  metadata.TopicID
	offset int64
}

// mirrorEnds omits the partitions that fail.
func (s *syncer) mirrorEnds() (map[kclient.TopicPartition]mirrorEnd, error) {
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

// sourceGroups returns the selected groups with their offsets. After an error, some may be missing.
func (s *syncer) sourceGroups() ([]*kclient.Group, error) {
	reader := groupReader{client: s.source.Client, selects: s.selectsGroup, topics: map[[16]byte]string{}, names: map[string]bool{}, stable: s.mode == finalSync}
	reader.singly = s.source.MaxVersions[kmsg.OffsetFetch] < firstBatchedOffsetFetch
	for _, t := range s.followed {
		reader.topics[s.source.topics[t.Name].ID], reader.names[t.Name] = t.Name, true
	}
	shards := s.source.topics[metadata.ConsumerOffsets]
	if s.mode != finalSync || shards == nil {
		return reader.read(s.source.brokers)
	}
	// A broker silently omits the groups of a shard that it does not lead yet, or any more.
	if reader.byShard = s.source.Level >= metadata.LevelObjectStorage && s.source.mayDescribe; reader.byShard {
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

// localOffsets returns the offsets on the destination. A missing one is only written again, so errors do not matter.
func (s *syncer) localOffsets() map[string]offsetTable {
	reader := groupReader{client: s.dest.Client, selects: s.selectsGroup, topics: map[[16]byte]string{}, names: map[string]bool{}}
	for _, t := range s.followed {
		reader.topics[t.ID], reader.names[t.Name] = t.Name, true
	}
	var coordinators []int32
	if t, ok := s.image.Topic(metadata.ConsumerOffsets); ok && s.mode != dryRun {
		for p := range s.image.Partitions(t.ID) {
			coordinators = append(coordinators, int32(p.Leader))
		}
	}
	slices.Sort(coordinators)
	groups, _ := reader.read(slices.Compact(coordinators))
	return offsetsByGroup(groups)
}

// copyOffsets writes the offsets that differ. The final round writes all, which fences delayed commits.
func (s *syncer) copyOffsets(g *kclient.Group, local offsetTable, ends map[kclient.TopicPartition]mirrorEnd) error {
	var changed []kclient.GroupOffset
	for _, o := range g.Offsets.Offsets {
		end, ok := ends[o.TopicPartition]
		if !ok {
			continue
		}
		if o.Offset > end.offset { // a consumer would reset an offset beyond the end
			o.Offset, o.Metadata = end.offset, ""
		}
		if g.Type == kclient.Share && o.ShareLag == 0 && !s.source.isPawl() { // Kafka's start offset trails its lag
			o.Offset = end.offset
		}
		if g.Type == kclient.Share && s.mode == finalSync && o.ShareLag >= 0 && o.ShareLag < end.offset-o.Offset {
			s.note("group "+g.ID, "may get finished records of %s again, since only its start offset is copied", o.Topic)
		}
		o.TopicID = end.topic
		if old, ok := local[o.TopicPartition]; !ok || old.Offset != o.Offset || old.Metadata != o.Metadata || s.mode == finalSync {
			changed = append(changed, o)
		}
	}
	return s.writeOffsets(g, local, changed)
}

func (s *syncer) writeOffsets(g *kclient.Group, local offsetTable, offsets []kclient.GroupOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	subject := "group " + g.ID
	behind := slices.IndexFunc(offsets, func(o kclient.GroupOffset) bool {
		old, ok := local[o.TopicPartition]
		return !ok || old.Offset < o.Offset
	})
	switch err := clustermeta.WriteOffsets(s.dest, g.ID, g.Type == kclient.Share, offsets); {
	case clustermeta.HasMembers(err) && behind >= 0:
		s.block(subject, "has members here, and is behind the source in %s: stop them, or use --exclude-group", offsets[behind].TopicPartition)
	case clustermeta.HasMembers(err):
		s.note(subject, "has members here, so its offsets are not copied")
	case errors.Is(err, kerr.PolicyViolation) && s.mode == finalSync && len(offsets) > 1: // may hide another partition's error
		return cmp.Or(s.writeOffsets(g, local, offsets[:len(offsets)/2]), s.writeOffsets(g, local, offsets[len(offsets)/2:]))
	case errors.Is(err, kerr.PolicyViolation):
		s.note(subject, "has committed offsets here, which the link does not overwrite")
	case errors.Is(err, kerr.GroupIDNotFound):
		s.block(subject, "has another type here: delete it with pawl group delete, or use --exclude-group")
	case isRejected(err):
		s.block(subject, "its offsets are rejected (%v): leave it out with --exclude-group", err)
	case err != nil:
		return fmt.Errorf("%s: %w", subject, err)
	}
	return nil
}

// checkGroupsIdle blocks a promotion while a group may still advance on the source. It would read those records twice.
func (s *syncer) checkGroupsIdle(copied []*kclient.Group, ends map[kclient.TopicPartition]mirrorEnd) error {
	before := offsetsByGroup(copied)
	groups, err := s.sourceGroups()
	s.source.Describe(slices.DeleteFunc(slices.Clone(groups), func(g *kclient.Group) bool { return g.State == "Empty" || len(g.Offsets.Offsets) == 0 })...)
	for _, g := range groups {
		if failure := cmp.Or(g.Offsets.FirstErr(), g.Err); kclient.Retriable(failure) {
			err = cmp.Or(err, fmt.Errorf("group %s: %w", g.ID, failure))
			continue
		}
		for _, o := range g.Offsets.Offsets {
			unfinished := o.Offset < ends[o.TopicPartition].offset && (g.Type != kclient.Share || o.ShareLag != 0)
			reads := func(m kclient.Member) bool {
				return g.State != "Stable" || slices.Contains(m.Assignment, o.TopicPartition)
			}
			if old, ok := before[g.ID][o.TopicPartition]; !ok || old.Offset != o.Offset || unfinished && slices.ContainsFunc(g.Members, reads) {
				s.block("group "+g.ID, "is still consuming %s on the source: stop it, or let it finish", o.Topic)
			}
		}
	}
	return err
}
