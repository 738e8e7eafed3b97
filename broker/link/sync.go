package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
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
	// briefRounds is how many brief rounds follow.
	briefRounds int

	topicMemory
	groupMemory
	schemaMemory
	recordMemory
}

// syncer runs one round of copying everything but records. Each of its parts compares one kind of resource on the source
// with the node's metadata, and changes what differs. The dry run and the promotion are rounds too, so all three report the
// same problems.
type syncer struct {
	syncRound
	memory *syncMemory

	access    accessSync
	schemas   schemaSync
	topics    topicSync
	groups    groupSync
	quotas    quotaSync
	records   recordChecks
	preflight preflight
}

func newSyncer(env Env, l *metadata.Link, spec Spec, memory *syncMemory, source, dest *kclient.Client) *syncer {
	s := &syncer{memory: memory, syncRound: syncRound{
		env: env, link: l, spec: spec,
		source: &sourceView{Admin: kclient.Admin{Client: source}}, dest: kclient.Admin{Client: dest, Node: int32(env.Node)},
		selectsTopic: selector(spec.Topics, spec.ExcludeTopics), selectsGroup: selector(spec.Groups, spec.ExcludeGroups),
	}}
	r := &s.syncRound
	s.access, s.quotas, s.preflight = accessSync{syncRound: r}, quotaSync{r}, preflight{r}
	s.schemas = schemaSync{r, &memory.schemaMemory}
	s.topics = topicSync{syncRound: r, settings: settingSync{r}, access: &s.access, memory: &memory.topicMemory}
	s.groups = groupSync{syncRound: r, settings: settingSync{r}, memory: &memory.groupMemory}
	s.records = recordChecks{r, &memory.recordMemory}
	return s
}

// round runs the round. After an error the notes may be incomplete, and a change may still take effect.
func (s *syncer) round() ([]Note, error) {
	err := s.begin()
	if err == nil && s.link.State == metadata.LinkStopped {
		err = s.watchPromoted()
	} else if err == nil {
		s.brief = s.mode == periodicSync && s.memory.briefRounds > 0
		err = s.syncResources()
		if err == nil && s.only == nil {
			err = s.topics.findHiddenTopics()
		}
		if err == nil && s.mode == dryRun {
			err = s.preflight.inspect()
		}
	}
	if failed, ok := errors.AsType[*kclient.RequestError](err); ok && failed.Node == s.source.Node || s.source.topics == nil {
		s.memory.failures++
	}
	s.plan.Notes = mergeNotes(s.plan.Notes)
	s.scheduleBriefRounds(err)
	return s.plan.Notes, err
}

// syncResources runs each part, whether or not the others fail, and returns the first error.
func (s *syncer) syncResources() error {
	aclErr := s.optional(partACLs, "Describe on the cluster", s.access.syncACLs)
	schemaErr := s.optional(partSchemas, "Read on topic "+metadata.Schemas, s.schemas.syncSchemas)
	topicErr := s.topics.syncTopics()
	followed := s.topics.followed
	return cmp.Or(aclErr, schemaErr, topicErr,
		s.optional(partGroups, "Describe on the groups", func() error { return s.groups.syncGroups(followed) }),
		s.optional(partQuotas, "DescribeConfigs on the cluster", s.quotas.syncQuotas),
		s.access.noteUsers(),
		s.records.findLostStarts(followed),
		s.records.findCompacted(followed),
		s.records.findDeletedKeys(followed),
		s.watchPromoted(),
	)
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
