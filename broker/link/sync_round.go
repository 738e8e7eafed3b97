package link

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/advice"
)

// syncRound is what the parts of a syncer share: the purpose of the round, its view of both clusters, and its plan.
type syncRound struct {
	env   Env
	link  *metadata.Link
	spec  Spec
	mode  syncMode
	brief bool // see brief.go
	// only has the topics of a promotion by topic, and is otherwise nil.
	only   map[string]bool
	source *sourceView
	dest   kclient.Admin // fenced, except in a dry run
	image  metadata.Image

	selectsTopic, selectsGroup func(name string) bool
	destSettings               map[string]string // of this broker
	watching                   bool              // the round is in watchPromoted
	plan                       Plan              // Env.Lock guards its notes
}

// optional copies a part unless the spec skips it. permission is what the part needs on the source.
func (s *syncRound) optional(part, permission string, copyPart func() error) error {
	if slices.Contains(s.spec.Skip, part) {
		return nil
	}
	switch err := copyPart(); {
	case isDenied(err):
		s.block(part, "missing permission %s: grant it on the source, or use --skip %s", permission, part)
	case err != nil:
		return fmt.Errorf("copy the %s: %w", part, err)
	}
	return nil
}

func (s *syncRound) note(subject, format string, args ...any) {
	s.addNote(Note{Subject: subject, Text: advice.Sprintf(format, args...)})
}

func (s *syncRound) block(subject, format string, args ...any) {
	s.addNote(Note{Subject: subject, Text: advice.Sprintf(format, args...), Blocking: true})
}

// blockPromotion is block for what does not prevent the link's creation.
func (s *syncRound) blockPromotion(subject, format string, args ...any) {
	if s.mode == dryRun && !s.watching {
		s.note(subject, "blocks the promotion: "+format, args...)
	} else {
		s.block(subject, format, args...)
	}
}

func (s *syncRound) addNote(n Note) {
	n.Late = n.Blocking && s.watching
	s.record(n)
}

// record is addNote for a note that is never late.
func (s *syncRound) record(n Note) {
	n.Subject, n.Text = fmt.Sprintf("%.500s", n.Subject), fmt.Sprintf("%.1000s", n.Text)
	s.env.Lock()
	defer s.env.Unlock()
	s.plan.Notes = append(s.plan.Notes, n)
}

// vendorTopic matches the topics that hosted Kafkas and other distributions write themselves, and do not flag as internal.
var vendorTopic = regexp.MustCompile(`^(__amazon_msk_canary.*|_redpanda[._].*|__redpanda\..*|_confluent(-telemetry)?-metrics|_confluent_balancer_.*|_confluent-(tier-state|link-metadata))$`)

// wantsTopic reports whether the link selects a topic. One of the source's vendor must be selected by its exact name,
// since it never stops growing, which would prevent the promotion.
func (s *syncRound) wantsTopic(name string) bool {
	t := s.source.topics[name]
	isVendors := t != nil && t.Internal || vendorTopic.MatchString(name)
	return !isInternal(name) && s.selectsTopic(name) && (!isVendors || slices.Contains(s.spec.Topics, name))
}

func (s *syncRound) owns(t *metadata.Topic) bool {
	return t.Mirror != nil && t.Mirror.Link == s.link.ID
}

// isCopy reports whether the link has created an ACL, a quota or a group setting.
func (s *syncRound) isCopy(entry metadata.Record) bool {
	return s.link.ID != 0 && s.image.Owner(entry) == s.link.ID
}

// wasDeletedHere reports whether a client has deleted an ACL or a quota that this cluster lacks.
func (s *syncRound) wasDeletedHere(entry metadata.Record) bool {
	l, ok := s.image.LinkByID(s.image.Owner(entry))
	return ok && l.State != metadata.LinkStopped
}

// coordinators returns the leaders of one of this cluster's internal topics.
func (s *syncRound) coordinators(topic string) (nodes []int32) {
	if t, ok := s.image.Topic(topic); ok {
		for p := range s.image.Partitions(t.ID) {
			nodes = append(nodes, int32(p.Leader))
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// checkNotRecreated follows a read by topic name. A new topic's retention could delete the only copy of the old one.
func (s *syncRound) checkNotRecreated(mirrors ...*metadata.Topic) error {
	topics, err := s.source.topicsAt(s.source.Node, namesOf(mirrors)...)
	if err != nil {
		return err
	}
	for _, t := range mirrors {
		if source := topics[t.Name]; source.Err != nil || mismatch(t, source) != "" {
			return retriablef("topic %s is changing on the source", t.Name)
		}
	}
	return nil
}
