package link

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/storage/record"
)

// finalState is what the source had of a partition at its promotion. The topic itself cannot tell that later, since its
// own clients, retention and compaction change it.
type finalState struct {
	End     record.Offset `json:"end"`
	Offsets offsetFilter  `json:"offsets,omitempty"`
}

// finalStateOf returns nil unless the topic was promoted, by a release that stores the state. A partition that was added
// since had nothing.
func finalStateOf(image metadata.Image, t *metadata.Topic, index int32) *finalState {
	first, _ := readCheckpoint(image, t.ID, 0)
	if t.Mirror.State != metadata.MirrorPromoted || first.Final == nil {
		return nil
	}
	own, _ := readCheckpoint(image, t.ID, index)
	return cmp.Or(own.Final, &finalState{})
}

// position is a group's offset in some partition.
type position struct {
	group  string
	offset int64
}

// offsetFilter is a Bloom filter of positions, so that any number fits into a checkpoint. Of 100 groups, it misses one
// change in 30,000.
type offsetFilter []byte

func newOffsetFilter(positions []position) offsetFilter {
	const bytesPerGroup, maxBytes = 16, 320
	f := make(offsetFilter, min(bytesPerGroup*len(positions), maxBytes))
	for _, p := range positions {
		for _, bit := range f.bits(p) {
			f[bit/8] |= 1 << (bit % 8)
		}
	}
	return f
}

func (f offsetFilter) bits(p position) (bits []int) {
	hash := sha256.Sum256(fmt.Appendf(nil, "%d %s", p.offset, p.group))
	for word := range slices.Chunk(hash[:], 4) {
		bits = append(bits, int(binary.BigEndian.Uint32(word)%uint32(8*len(f))))
	}
	return bits
}

func (f offsetFilter) has(p position) bool {
	return len(f) > 0 && !slices.ContainsFunc(f.bits(p), func(bit int) bool { return f[bit/8]&(1<<(bit%8)) == 0 })
}

func promotedTopics(image metadata.Image, link metadata.LinkID) []*metadata.Topic {
	return where(slices.Collect(image.Mirrors(link)), func(t *metadata.Topic) bool { return t.Mirror.State == metadata.MirrorPromoted })
}

// watchPromoted notes what the source has accepted since a promotion. It changes nothing, but reserves schema ids.
func (s *syncer) watchPromoted() error {
	promoted := where(promotedTopics(s.image, s.link.ID), func(t *metadata.Topic) bool { return s.only == nil || s.only[t.Name] })
	if len(promoted) == 0 {
		return nil
	}
	s.watching = true
	defer func() { s.watching = false }()
	var topics []*metadata.Topic
	var routes []kclient.Route
	var unlisted []string
	states := map[kclient.TopicPartition]*finalState{}
	for _, t := range promoted {
		switch source := s.source.topics[t.Name]; {
		case source == nil || source.Err != nil:
			unlisted = append(unlisted, t.Name)
		case t.Mirror.Source != metadata.TopicID{} && t.Mirror.Source != source.ID:
			s.block("topic "+t.Name, "has been created again on the source since the promotion, perhaps by a client that still uses it")
		case finalStateOf(s.image, t, 0) != nil:
			topics = append(topics, t)
			for i := range int32(len(source.Leaders)) {
				route := source.Route(i)
				routes, states[route.TopicPartition] = append(routes, route), finalStateOf(s.image, t, i)
			}
		}
	}
	ends, err := s.source.ListOffsets(routes, queryHighWatermark)
	for i, r := range routes {
		if end := states[r.TopicPartition].End; ends[i].Offset > int64(end) {
			s.block(fmt.Sprint("partition ", r.TopicPartition), "has been written on the source since the promotion: stop its producers, and %s",
				s.spec.ReadAdvice(r.TopicPartition, int64(end)))
		}
	}
	err = cmp.Or(err, s.topics.watchHidden(unlisted), s.optional(partGroups, "Describe on the groups", func() error { return s.groups.watchGroups(topics, states) }))
	if s.link.State != metadata.LinkStopped { // otherwise the link still copies topics and schemas
		return err
	}
	for _, name := range sortedKeys(s.source.topics) {
		if t, exists := s.image.Topic(name); !(exists && s.owns(t)) && !s.image.Released(s.link.ID, name) && s.wantsTopic(name) {
			s.block("topic "+name, "has appeared on the source since the promotion, and is not copied: a new link with --topic can do that")
		}
	}
	return cmp.Or(err, s.topics.findHiddenTopics(), s.optional(partSchemas, "Read on topic "+metadata.Schemas, s.schemas.syncSchemas))
}

// ReadAdvice tells how to read a partition of the source from an offset on.
func (s Spec) ReadAdvice(p kclient.TopicPartition, from int64) string {
	return advice.Sprintf("read what is missing there, logged in to the source if it needs that, with `pawl consume %s --partition %d --from %d --brokers %s`",
		p.Topic, p.Partition, from, strings.Join(s.Bootstrap, ","))
}

// watchHidden tells the topics that the source's ACLs hide from those that it has deleted, which is no loss.
func (s *topicSync) watchHidden(unlisted []string) error {
	if len(unlisted) == 0 {
		return nil
	}
	topics, err := s.source.topicsAt(s.source.Node, unlisted...)
	for _, name := range sortedKeys(topics) {
		if isDenied(topics[name].Err) {
			s.block("topic "+name, "missing permission Read, so the link cannot notice late writes: grant it on the source")
		}
	}
	return err
}

func (s *groupSync) watchGroups(topics []*metadata.Topic, states map[kclient.TopicPartition]*finalState) error {
	groups, err := s.sourceGroups(topics)
	if s.mode == dryRun { // too costly for every round, and the commit raises the alert
		err = cmp.Or(err, s.findPendingOffsets(groups, topics))
	}
	for _, g := range groups {
		if failure := g.Offsets.FirstErr(); !errors.Is(failure, kerr.UnstableOffsetCommit) {
			err = cmp.Or(err, failure)
		}
		for _, o := range g.Offsets.Offsets {
			if state := states[o.TopicPartition]; o.Err == nil && state != nil && !state.Offsets.has(s.positionOf(g, o, int64(state.End))) {
				s.block("group "+g.ID, "has committed offsets of %s on the source since the promotion: stop its consumers there, "+
					"and correct its offsets here with pawl group seek; this problem remains listed until the link is deleted, which needs --force", o.Topic)
			}
		}
	}
	if err == nil && s.mode == finalSync {
		err = s.findLostOffsets(groups, topics, states)
	}
	return cmp.Or(err, s.findHiddenGroups())
}

// findLostOffsets blocks on an offset that an earlier promotion has copied, and that is gone here. It is too late to
// block once the group has members.
func (s *groupSync) findLostOffsets(groups []*kclient.Group, topics []*metadata.Topic, states map[kclient.TopicPartition]*finalState) error {
	localGroups, err := s.localGroups(topics)
	hasMembers := map[string]bool{}
	for _, g := range localGroups {
		hasMembers[g.ID] = g.State != "Empty"
		if failure := g.Offsets.FirstErr(); kclient.Retriable(failure) {
			err = cmp.Or(err, failure)
		}
	}
	if err != nil {
		return err
	}
	local := offsetsByGroup(localGroups)
	for _, g := range groups {
		for _, o := range g.Offsets.Offsets {
			state := states[o.TopicPartition]
			if _, ok := local[g.ID][o.TopicPartition]; ok || o.Err != nil || state == nil {
				continue
			}
			if at := s.positionOf(g, o, int64(state.End)); state.Offsets.has(at) {
				s.record(Note{Subject: "group " + g.ID, Blocking: !hasMembers[g.ID], Text: advice.Sprintf("has no offset of the promoted partition %v here, and %d on the source: "+
					"to continue from there, run %s; to do without it, run `pawl link update %s --exclude-group %s`",
					o.TopicPartition, at.offset, seekCommand(g.ID, o.TopicPartition, at.offset), s.link.Name, regexp.QuoteMeta(g.ID))})
			}
		}
	}
	return nil
}

// watchSchemas compares the registries after a promotion, when both may have given out the same ids and versions.
func (s *schemaSync) watchSchemas(source, local registry.Snapshot) {
	byID := func(snapshot registry.Snapshot) map[int32]registrywire.Schema {
		schemas := map[int32]registrywire.Schema{}
		for _, entry := range snapshot.Schemas {
			schemas[int32(entry.ID)] = entry
		}
		return schemas
	}
	theirs, ours := byID(source), byID(local)
	for _, v := range source.Versions {
		i, exists := slices.BinarySearchFunc(local.Versions, v, registrywire.CompareVersions)
		own, issued := ours[int32(v.ID)]
		if wasDeleted := issued && own.Retired(); !wasDeleted && (!exists || local.Versions[i].ID != v.ID || own.Text != theirs[int32(v.ID)].Text) {
			s.block(fmt.Sprintf("subject %s version %d", v.Subject, v.Version), "has been registered on the source since the promotion, with id %d", v.ID)
		}
	}
}

// CheckSource returns what a link's source has accepted since the promotion of its topics. It queries the source on each call.
func CheckSource(c *kclient.Client, s Status) ([]Note, error) {
	plan, err := Check(c, Proposal{Name: s.Name, Spec: s.Spec, Update: true})
	if err != nil {
		return nil, err
	}
	late := where(plan.Notes, func(n Note) bool { return n.Late })
	for _, t := range plan.Topics { // a link that was promoted topic by topic would still mirror new ones
		if !slices.ContainsFunc(s.Topics, func(known TopicStatus) bool { return known.Name == t.Name }) {
			late = append(late, Note{Subject: "topic " + t.Name, Text: "has appeared on the source, and is not copied yet: let the link copy it, and promote it", Blocking: true, Late: true})
		}
	}
	return late, nil
}
