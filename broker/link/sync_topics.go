package link

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

const controllerTimeoutMillis = 5000

// isInternal reports whether brokers own a topic. Kafka does not flag all of its own, and applications use the prefix
// "__" too, as Debezium does.
func isInternal(topic string) bool {
	return metadata.IsInternal(topic) || topic == "__remote_log_metadata" || topic == "__cluster_metadata"
}

// topicSync is the part of a syncer that copies topics.
type topicSync struct {
	*syncRound
	settings settingSync
	access   *accessSync // runs first, and may hold back new mirrors
	memory   *topicMemory
	// followed has the mirrors whose topics the round has found on the source.
	followed []*metadata.Topic
}

type topicMemory struct {
	topicNotes []Note // what brief rounds repeat of the earlier ones
}

// syncTopics creates mirrors, and follows their partitions and settings.
func (s *topicSync) syncTopics() error {
	failure := s.matchMirrors()
	if s.mode == dryRun {
		s.noteUnreachedSettings()
	}
	due := where(s.followed, func(t *metadata.Topic) bool {
		source := s.source.topics[t.Name]
		return !s.brief || source.Err != nil || int(t.Partitions) != len(source.Leaders)
	})
	names := append(s.newTopics(), namesOf(due)...)
	earlierNotes := len(s.plan.Notes)
	settings, err := s.source.topicSettings(names)
	if err != nil {
		return err
	}
	planned := make([]PlannedTopic, len(names))
	err = kclient.ForEach(s.env, len(names), kclient.MaxInFlight, func(i int) error {
		source, subject := s.source.topics[names[i]], "topic "+names[i]
		factor, _ := s.replicationFor(source)
		planned[i] = PlannedTopic{Name: source.Name, Partitions: len(source.Leaders), Replication: factor}
		if t, exists := s.image.Topic(source.Name); exists {
			first, _ := s.image.Partition(t.ID, 0)
			planned[i].Replication = int16(len(first.Replicas) - len(first.Removing))
		}
		switch err := s.syncTopic(source, settings[source.Name]); {
		case isDenied(err):
			s.block(subject, "missing permission DescribeConfigs: grant it on the source")
		case isRejected(err):
			s.block(subject, "%v", err)
		case err != nil:
			return fmt.Errorf("%s: %w", subject, err)
		}
		return nil
	})
	s.plan.Topics = planned
	s.carryTopicNotes(earlierNotes)
	return cmp.Or(failure, err)
}

// noteUnreachedSettings names the mirrors that lack a value of Spec.Settings, and that no round is going to give it to.
func (s *topicSync) noteUnreachedSettings() {
	for t := range s.image.Mirrors(s.link.ID) {
		reason := "until the link is resumed"
		if !slices.Contains(s.followed, t) {
			reason = "since it is no longer copied"
		} else if s.link.State != metadata.LinkPaused {
			continue
		}
		for _, name := range sortedKeys(s.spec.Settings) {
			if value := s.spec.Settings[name]; t.Mirror.ReadOnly() && !slices.Contains(t.Configs, metadata.Config{Name: name, Value: value}) {
				s.note("topic "+t.Name, "keeps its %s %s: to change it now, run `pawl topic config %s --set %s`", name, reason, t.Name, name+"="+value)
			}
		}
	}
}

// newTopics returns the source's topics that need a mirror.
func (s *topicSync) newTopics() (names []string) {
	for _, name := range sortedKeys(s.source.topics) {
		if s.only != nil || s.access.lacksDenials || isInternal(name) || !s.selectsTopic(name) {
			continue
		}
		switch t, exists := s.image.Topic(name); {
		case exists && s.owns(t):
		case !s.wantsTopic(name):
			s.note("topic "+name, "is not mirrored, since it belongs to the source's brokers: to copy it, name it with --topic")
		case s.image.Released(s.link.ID, name):
			s.note("topic "+name, "was deleted here after its promotion or failover: only a new link copies it again")
		case !exists:
			names = append(names, name)
		case t.Mirror.ReadOnly():
			s.block("topic "+name, "already exists here, as a mirror of another link: leave it out with `--exclude-topic %s`", regexp.QuoteMeta(name))
		default: // it may be the original, of which the source has a mirror
			s.block("topic "+name, "already exists here: leave it out with `--exclude-topic %s`; deleting it here discards its records", regexp.QuoteMeta(name))
		}
	}
	return names
}

// matchMirrors sets s.followed, and fails the mirrors whose topics are gone.
func (s *topicSync) matchMirrors() error {
	var suspects []*metadata.Topic
	for t := range s.image.Mirrors(s.link.ID) {
		switch source := s.source.topics[t.Name]; {
		case !t.Mirror.Follows(s.link.ID) || s.only != nil && !s.only[t.Name]:
		case source != nil && mismatch(t, source) == "":
			s.followed = append(s.followed, t)
		default:
			suspects = append(suspects, t)
		}
	}
	if len(suspects) == 0 || s.mode == dryRun {
		return nil
	}
	return s.failMirrors(suspects)
}

// mismatch returns why a topic is not the one that a mirror has copied, or "" if there is no evidence of that.
func mismatch(mirror *metadata.Topic, source *kclient.Topic) string {
	switch was, is := mirror.Mirror.Source, metadata.TopicID(source.ID); {
	case errors.Is(source.Err, kerr.UnknownTopicOrPartition):
		return "the topic was deleted on the source"
	case source.Err != nil:
	case was != is && was != metadata.TopicID{} && is != metadata.TopicID{}:
		return fmt.Sprintf("the topic was re-created on the source: its id was %s, and is %s", was, is)
	case len(source.Leaders) < int(mirror.Partitions):
		return fmt.Sprintf("the topic was re-created on the source: it had %d partitions, and has %d", mirror.Partitions, len(source.Leaders))
	}
	return ""
}

// failMirrors fails the mirrors about which all the source's brokers agree, since one may have stale metadata.
func (s *topicSync) failMirrors(suspects []*metadata.Topic) error {
	names := namesOf(suspects)
	reasons := make([][]string, len(suspects)) // by suspect and broker
	for _, node := range s.source.brokers {
		topics, err := s.source.topicsAt(node, names...)
		if err != nil {
			return fmt.Errorf("look for topic %s on the source: %w", names[0], err)
		}
		for i, t := range suspects {
			reasons[i] = append(reasons[i], mismatch(t, topics[t.Name]))
		}
	}
	change := linkwire.Change{Action: linkwire.Fail, Fence: linkwire.FenceFor(s.link)}
	for i, t := range suspects {
		if len(reasons[i]) == 0 || slices.Contains(reasons[i], "") {
			s.block("topic "+t.Name, "is not visible on the source: the link lacks the permission Describe, or the source's brokers disagree")
			continue
		}
		s.block("topic "+t.Name, "%s", reasons[i][0])
		change.Topics = append(change.Topics, linkwire.Topic{ID: t.ID, Reason: reasons[i][0]})
	}
	if len(change.Topics) == 0 {
		return nil
	}
	_, err := Change(s.dest.Client, s.dest.Node, change)
	return err
}

func (s *topicSync) syncTopic(source *kclient.Topic, settings sourceSettings) error {
	if err := cmp.Or(source.Err, settings.err); err != nil {
		return err
	}
	mirror, exists := s.image.Topic(source.Name)
	if settings.lacksLeader {
		keepRetention(mirror, settings.inherited)
	}
	wanted := s.mirrorSettings(source.Name, settings)
	s.noteCompaction(source.Name, settings, wanted)
	complete := exists && int(mirror.Partitions) == len(source.Leaders)
	if !complete && s.mode == finalSync {
		s.block("topic "+source.Name, "has new partitions on the source, which are not copied yet")
	}
	if !exists {
		return s.createMirror(source, wanted)
	}
	if !complete {
		if err := s.addPartitions(source); err != nil {
			return err
		}
	}
	if s.mode == dryRun {
		s.noteDeletions(mirror, wanted)
	}
	return s.syncMirrorSettings(mirror, wanted)
}

// noteDeletions says which of a mirror's records the wanted settings would delete.
func (s *topicSync) noteDeletions(mirror *metadata.Topic, wanted map[string]string) {
	current := map[string]string{}
	for _, c := range mirror.Configs {
		current[c.Name] = c.Value
	}
	before := func(name string) string { return current[name] }
	after := func(name string) string {
		if slices.Contains(mirror.Mirror.Local, name) || !slices.Contains(clustermeta.CleanupSettings, name) && s.spec.Settings[name] == "" {
			return current[name]
		}
		return cmp.Or(wanted[name], current[name])
	}
	for _, e := range impact.Configure(mirror.Name, before, after, impact.NoTrash) {
		if e.Setting != "" && e.Kind == impact.Unreadable {
			s.note("topic "+mirror.Name, "%s, even if the source no longer has them", e.Reason)
		}
	}
}

// keepRetention keeps another broker's defaults from deleting records while those of a leader are unknown. mirror may be nil.
func keepRetention(mirror *metadata.Topic, inherited map[string]string) {
	for _, name := range clustermeta.CleanupSettings {
		if _, ok := inherited[name]; ok && name != "cleanup.policy" {
			inherited[name] = "-1"
		}
	}
	if mirror == nil {
		return
	}
	for _, c := range mirror.Configs {
		if _, ok := inherited[c.Name]; ok && slices.Contains(clustermeta.CleanupSettings, c.Name) && !slices.Contains(mirror.Mirror.Local, c.Name) {
			inherited[c.Name] = c.Value
		}
	}
}

func (s *topicSync) syncMirrorSettings(mirror *metadata.Topic, wanted map[string]string) error {
	isLocal := func(name string) bool { return slices.Contains(mirror.Mirror.Local, name) }
	const policy = "cleanup.policy"
	if strings.Contains(wanted[policy], "compact") && !isLocal(policy) && slices.Contains(mirror.Configs, metadata.Config{Name: tieringSetting, Value: "true"}) {
		s.block("topic "+mirror.Name, "has become compacted on the source, but is tiered here: to keep all its records, run `pawl topic config %s --set cleanup.policy=delete --set retention.ms=-1 --set retention.bytes=-1`; "+
			"to copy it again without tiering, delete it here", mirror.Name)
		return nil // the source's retention may be one that its policy ignores
	}
	changes := s.settings.settingChanges("topic "+mirror.Name, mirror.Configs, wanted, isLocal)
	// Without its tiering settings, a mirror would delete its uploaded records.
	changes = slices.DeleteFunc(changes, func(c settingChange) bool {
		return c.Value == nil && (isTiering(c.Name) || !clustermeta.IsPortable(c.Name))
	})
	if len(changes) == 0 {
		return nil
	}
	if err := s.checkNotRecreated(mirror); err != nil {
		return err
	}
	return s.settings.alterSettings(kmsg.ConfigResourceTypeTopic, mirror.Name, changes)
}

func namesOf(topics []*metadata.Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

func (s *topicSync) replicationFor(source *kclient.Topic) (factor int16, followsSize bool) {
	if s.spec.Replication > 0 {
		return s.spec.Replication, false
	}
	return clustermeta.CopyFactor(source.Replication, source.FollowsSize, s.image.PlacementNodes(0))
}

func (s *topicSync) createMirror(source *kclient.Topic, settings map[string]string) error {
	factor, followsSize := s.replicationFor(source)
	topic := kmsg.CreateTopicsRequestTopic{Topic: source.Name, NumPartitions: int32(len(source.Leaders)), ReplicationFactor: factor}
	if followsSize {
		backupwire.FollowsSize.Set(&topic.UnknownTags)
	}
	for _, name := range sortedKeys(settings) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(settings[name])})
	}
	linkwire.SetSource(&topic.UnknownTags, source.ID)
	resp, err := kclient.Send[*kmsg.CreateTopicsResponse](s.dest.Client, s.dest.Node, &kmsg.CreateTopicsRequest{
		Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: controllerTimeoutMillis, ValidateOnly: s.mode == dryRun,
	})
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, kclient.ErrIncomplete)
	}
	return kclient.BrokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func (s *topicSync) addPartitions(source *kclient.Topic) error {
	if s.mode == dryRun {
		return nil
	}
	resp, err := kclient.Send[*kmsg.CreatePartitionsResponse](s.dest.Client, s.dest.Node, &kmsg.CreatePartitionsRequest{
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: source.Name, Count: int32(len(source.Leaders))}}, TimeoutMillis: controllerTimeoutMillis,
	})
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, kclient.ErrIncomplete)
	}
	return kclient.BrokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}
