package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/clustermeta"
	"github.com/pawlbroker/pawl/internal/impact"
	"github.com/pawlbroker/pawl/internal/kclient"
)

// Note is something that a link does not copy, or that pawl treats differently.
type Note struct {
	Subject string `json:"subject"`
	Text    string `json:"text"`
	// Blocking means that it prevents the link's creation or promotion.
	Blocking bool `json:"blocking,omitempty"`
	// Late means that it is about the source since a promotion. It then prevents the link's deletion instead.
	Late bool `json:"late,omitempty"`
}

func (n Note) String() string { return n.Subject + ": " + n.Text }

// Effect returns the note in the form that impact.Summary takes.
func (n Note) Effect() impact.Effect { return impact.Note(n.Subject, "%s", n) }

const maxNotes = 1000

// ErrSource means that a Check cannot reach the source or log in.
var ErrSource = errors.New("cannot read the source")

// syncMode is the purpose of a round.
type syncMode int

const (
	periodicSync syncMode = iota
	dryRun                // changes nothing
	finalSync             // precedes a promotion
)

// syncMemory is what a round leaves for the next. Safety does not depend on it.
type syncMemory struct {
	// failures selects the source's broker. Rounds stay with one, so that its metadata never goes back.
	failures int
	schemas  registryEnds // when the registries were last found equal
	// offsets has the groups' offsets on the source, each with the time when it was first read.
	offsets     map[groupPartition]offsetSince
	renewAt     clock.Instant // when the copied offsets must be written again, so that they do not expire
	lostStarts  map[startCheck]bool
	compactions map[replicaVersion]*pastCompaction
	searches    map[partitionKey]*keySearch
	// briefRounds is how many brief rounds follow, and topicNotes what they repeat of the earlier ones.
	briefRounds int
	topicNotes  []Note
	// externalNotes is the result of comparing with a separate registry at externalSchemas.
	externalSchemas registryEnds
	externalNotes   []Note
}

// syncer is one round of copying everything but records: it compares the source with the node's metadata, and changes
// what differs. The dry run and the promotion are rounds too, so all three report the same problems.
type syncer struct {
	env    Env
	link   *metadata.Link
	spec   Spec
	memory *syncMemory
	mode   syncMode
	brief  bool // see brief.go
	// only has the topics of a promotion by topic, and is otherwise nil.
	only   map[string]bool
	source *sourceView
	dest   kclient.Admin // fenced, except in a dry run
	image  metadata.Image

	selectsTopic, selectsGroup func(name string) bool
	destSettings               map[string]string // of this broker
	// lacksDenials keeps the round from creating mirrors, which the source's denials might have to protect.
	lacksDenials    bool
	lacksAuthorizer bool // the source has ACLs, and only a restart can make this cluster enforce them
	renews          bool // the round writes unchanged offsets too
	// followed has the mirrors whose topics the round has found on the source.
	followed []*metadata.Topic
	// positions has the groups' offsets at the end of a final round.
	positions map[kclient.TopicPartition][]position
	watching  bool // the round is in watchPromoted
	plan      Plan // Env.Lock guards its notes
}

func newSyncer(env Env, l *metadata.Link, spec Spec, memory *syncMemory, source, dest *kclient.Client) *syncer {
	return &syncer{
		env: env, link: l, spec: spec, memory: memory,
		source: &sourceView{Admin: kclient.Admin{Client: source}}, dest: kclient.Admin{Client: dest, Node: int32(env.Node)},
		selectsTopic: selector(spec.Topics, spec.ExcludeTopics), selectsGroup: selector(spec.Groups, spec.ExcludeGroups),
	}
}

// round runs the round. After an error the notes may be incomplete, and a change may still take effect.
func (s *syncer) round() ([]Note, error) {
	err := s.begin()
	if err == nil && s.link.State == metadata.LinkStopped {
		err = s.watchPromoted()
	} else if err == nil {
		s.brief = s.mode == periodicSync && s.memory.briefRounds > 0
		err = cmp.Or( // each runs, whether or not the others fail
			s.optional(partACLs, "Describe on the cluster", s.syncACLs),
			s.optional(partSchemas, "Read on topic "+metadata.Schemas, s.syncSchemas),
			s.syncTopics(),
			s.optional(partGroups, "Describe on the groups", s.syncGroups),
			s.optional(partQuotas, "DescribeConfigs on the cluster", s.syncQuotas),
			s.noteUsers(),
			s.findLostStarts(),
			s.findCompacted(),
			s.findDeletedKeys(),
			s.watchPromoted(),
		)
		if err == nil && s.only == nil {
			err = s.findHiddenTopics()
		}
		if err == nil && s.mode == dryRun {
			err = s.inspect()
		}
	}
	if failed, ok := errors.AsType[*kclient.RequestError](err); ok && failed.Node == s.source.Node || s.source.topics == nil {
		s.memory.failures++
	}
	s.plan.Notes = mergeNotes(s.plan.Notes)
	s.scheduleBriefRounds(err)
	return s.plan.Notes, err
}

// final runs the round before the promotion of mirrors that have all the source's records.
func (s *syncer) final(mirrors []*metadata.Topic, whole bool) ([]Note, error) {
	s.mode = finalSync
	if !whole {
		s.only = map[string]bool{}
		for _, t := range mirrors {
			s.only[t.Name] = true
		}
	}
	return s.round()
}

// begin reads the image before the source, so that every mirror in it is older than the source's metadata.
func (s *syncer) begin() (err error) {
	s.image = s.env.Image()
	if current, ok := s.image.LinkByID(s.link.ID); s.mode != dryRun && (!ok || current.Epoch != s.link.Epoch) {
		return fmt.Errorf("link %s has changed: %w", s.link.Name, kerr.FencedLeaderEpoch)
	}
	if err := s.source.read(s.memory.failures); err != nil {
		return fmt.Errorf("%w at %s: %w", ErrSource, strings.Join(s.spec.Bootstrap, ","), err)
	}
	s.plan.SourceCluster = s.source.clusterID
	switch id := s.source.clusterID; {
	case id == "":
		return errors.New("the source has no cluster id")
	case id == s.env.ClusterID:
		return fmt.Errorf("a cluster cannot link to itself, and the source has this cluster's id %s", id)
	case s.link.SourceCluster != "" && id != s.link.SourceCluster:
		return fmt.Errorf("the source is now cluster %s, but the link mirrors cluster %s", id, s.link.SourceCluster)
	}
	names := []string{authorizerSetting, allowEveryoneSetting, "super.users", offsetRetentionSetting}
	for _, name := range clustermeta.RecordSettings {
		names = append(names, clustermeta.BrokerDefaults(name)[0].Name)
	}
	s.destSettings, err = brokerSettings(s.dest, names)
	return err
}

// optional copies a part unless the spec skips it. permission is what the part needs on the source.
func (s *syncer) optional(part, permission string, copyPart func() error) error {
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

func (s *syncer) note(subject, format string, args ...any) {
	s.addNote(Note{Subject: subject, Text: advice.Sprintf(format, args...)})
}

func (s *syncer) block(subject, format string, args ...any) {
	s.addNote(Note{Subject: subject, Text: advice.Sprintf(format, args...), Blocking: true})
}

// blockPromotion is block for what does not prevent the link's creation.
func (s *syncer) blockPromotion(subject, format string, args ...any) {
	if s.mode == dryRun && !s.watching {
		s.note(subject, "blocks the promotion: "+format, args...)
	} else {
		s.block(subject, format, args...)
	}
}

func (s *syncer) addNote(n Note) {
	n.Late = n.Blocking && s.watching
	s.record(n)
}

// record is addNote for a note that is never late.
func (s *syncer) record(n Note) {
	n.Subject, n.Text = fmt.Sprintf("%.500s", n.Subject), fmt.Sprintf("%.1000s", n.Text)
	s.env.Lock()
	defer s.env.Unlock()
	s.plan.Notes = append(s.plan.Notes, n)
}

// mergeNotes sorts notes, with the blocking ones first, and bounds their number. It omits the commonest.
func mergeNotes(notes []Note) []Note {
	rank := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(notes, func(a, b Note) int {
		return cmp.Or(rank[a.Blocking]-rank[b.Blocking], strings.Compare(a.Subject, b.Subject), strings.Compare(a.Text, b.Text))
	})
	if notes = slices.Compact(notes); len(notes) > maxNotes {
		count, nth := map[string]int{}, map[Note]int{}
		for _, n := range notes {
			pattern := n.Effect().Pattern()
			count[pattern]++
			nth[n] = count[pattern]
		}
		slices.SortStableFunc(notes, func(a, b Note) int {
			return cmp.Or(rank[a.Blocking]-rank[b.Blocking], nth[a]-nth[b])
		})
		return append(notes[:maxNotes:maxNotes], Note{Subject: "link", Text: fmt.Sprintf("%d more notes are omitted", len(notes)-maxNotes)})
	}
	return notes
}

func isDenied(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && strings.HasSuffix(code.Message, "_AUTHORIZATION_FAILED")
}

// isRejected reports whether a request has failed in a way that a retry does not cure.
func isRejected(err error) bool { return err != nil && !kclient.Retriable(err) }

// isUnavailable reports whether the source lacks an API, or denies it to the link.
func isUnavailable(err error) bool { return isDenied(err) || errors.Is(err, kerr.UnsupportedVersion) }
