package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file plans a restore: it selects what to restore from the backup's manifest, and checks it against the cluster.
//
// Two topic settings let an interrupted restore continue. metadata.RestoreIDConfig names the backup and the topic that
// a topic is restored from. metadata.RestorePendingConfig (restorePending) is set until the topic is complete.

// RestoreOptions configure a restore.
type RestoreOptions struct {
	// ID names the backup. If it is empty, the newest is restored.
	ID string
	// Topics selects topics by their names in the backup. If it is empty, all are restored.
	Topics []string
	// Prefix is put before the names of the restored topics and groups.
	Prefix string
	// Replication, unless it is 0, replaces the topics' replication factors.
	Replication int16
	// Settings replace those of every topic.
	Settings Settings
	// SkipOffsets leaves the groups alone.
	SkipOffsets bool
	// SkipSchemas leaves the schema registry alone. OnlySchemas restores nothing but the registry.
	SkipSchemas, OnlySchemas bool
	// AllAccess restores all users, ACLs and quotas, even into a cluster that is in use.
	AllAccess bool
	// Principal is that of the restore's own requests, such as "User:admin", or empty if only the brokers know it.
	Principal string
	// RequestBytes is the size of a Produce request, unless a batch is larger.
	RequestBytes int
}

// DefaultRestoreOptions returns the options of pawl backup restore.
func DefaultRestoreOptions() RestoreOptions { return RestoreOptions{RequestBytes: 4 << 20} }

// isWhole reports whether the cluster's own settings, users, ACLs and quotas are restored too.
func (o *RestoreOptions) isWhole() bool {
	return len(o.Topics) == 0 && o.Prefix == "" && !o.OnlySchemas
}

// TopicState says how far a topic has been restored.
type TopicState string

// The states.
const (
	TopicMissing  TopicState = "missing"  // not yet created
	TopicPartial  TopicState = "partial"  // created, and still closed to producers
	TopicRestored TopicState = "restored" // complete and open
)

// RestorePlan says what a restore will do.
type RestorePlan struct {
	Backup Summary     `json:"backup"`
	Topics []TopicPlan `json:"topics"`
	// These count what is restored, unless the cluster already has it.
	Groups   int `json:"groups"`
	Schemas  int `json:"schemas"`
	Settings int `json:"settings"`
	Users    int `json:"users"`
	ACLs     int `json:"acls"`
	Quotas   int `json:"quotas"`
	// Access says who gains or loses access. For a new cluster it covers only the cluster itself and the open topics.
	// With a prefix, it compares each topic and group with its name in the backup.
	Access []impact.AccessEffect `json:"access,omitempty"`
	// Warnings describe what the restored cluster will lack.
	Warnings []string `json:"warnings"`
	// Summary has the Warnings for a person to read, with like ones counted.
	Summary []string `json:"-"`

	restoration *restoration
}

// TopicPlan is the part of a RestorePlan for one topic.
type TopicPlan struct {
	Name        string     `json:"name"`
	State       TopicState `json:"state"`
	Partitions  int        `json:"partitions"`
	Replication int16      `json:"replication"`
	Bytes       int64      `json:"bytes"`

	followsSize bool // Replication is only the factor to begin with
	source      *Topic
	settings    resourceSettings // with RestoreOptions.Settings applied
	existing    resourceSettings // of the topic in the cluster, unless it is missing
	restoreID   string           // the final value of metadata.RestoreIDConfig
	// otherDefaults has the values that the topic will inherit in place of its original ones.
	otherDefaults Settings
	lowered       []string // a warning for each local retention that is lowered to the total one
}

// PlanRestore checks that a backup can be restored, and changes nothing.
func PlanRestore(env *Env, options RestoreOptions) (*RestorePlan, error) {
	m, err := Load(env, options.ID)
	if errors.Is(err, errUnknownID) {
		if topics := unfinishedFrom(newClient(env), options.ID); len(topics) > 0 {
			err = fmt.Errorf("%w; unless the URL is wrong, %s", err, abandonAdvice(topics))
		}
	}
	if err != nil {
		return nil, err
	}
	r := &restoration{env: env, options: options, client: newClient(env), meter: meter{env: env}, manifest: m}
	if err := r.selectTopics(); err != nil {
		return nil, err
	}
	if err := r.selectSchemas(); err != nil {
		return nil, err
	}
	if err := env.retry(kclient.Retriable, r.checkCluster); err != nil {
		return nil, err
	}
	var open []string
	err = env.retry(kclient.Retriable, func() (err error) {
		open, err = r.openWarnings(r.access.added.acls)
		return err
	})
	if kclient.Retriable(err) {
		return nil, err
	} else if err != nil && r.access.unknown == nil {
		open = []string{"cannot tell whether the restored topics are open to every principal: " + err.Error()}
	}
	plan := &RestorePlan{
		Backup:      m.summary(),
		Topics:      slices.Clone(r.topics),
		Warnings:    append(r.warnings(impact.Sentences), open...),
		Summary:     append(r.warnings(impact.Summary), open...),
		Schemas:     r.countRestoredSchemas(),
		Access:      r.access.effects,
		restoration: r,
	}
	plan.countGroups()
	if options.isWhole() {
		omitted := r.access.omitted
		plan.Settings = len(m.Settings) - len(r.brokerSettings.skipped)
		plan.Users, plan.ACLs, plan.Quotas = len(m.Users)-len(omitted.users), len(m.ACLs)-len(omitted.acls), len(m.Quotas)-len(omitted.quotas)
		plan.Users -= len(r.access.conflicting)
	}
	return plan, nil
}

// unfinishedFrom returns the topics that are partly restored from a backup, or none if the cluster does not tell.
func unfinishedFrom(c *client, id string) (names []string) {
	topo, err := c.connect()
	if err != nil {
		return nil
	}
	settings, _ := c.describeTopicSettings(topo.topics)
	for _, t := range topo.topics {
		if s := settings[t.Name]; s.restorePending() && strings.HasPrefix(s.value(metadata.RestoreIDConfig), id+"/") {
			names = append(names, t.Name)
		}
	}
	return names
}

// checkCluster checks that the cluster would accept the restore. It sets r.hasAuthorizer, r.access, and the state and
// the replication factor of each topic.
func (r *restoration) checkCluster() error {
	topo, err := r.refresh()
	if err != nil {
		return err
	}
	if err := r.client.checkFeatureLevel(); err != nil {
		return err
	}
	_, r.hasAuthorizer, err = r.client.describeACLs()
	// Only a whole restore includes the ACLs, so any other continues even if it cannot read them.
	if err != nil && r.options.isWhole() {
		return err
	}
	if err := cmp.Or(r.checkRestoredMatch(), r.checkGroupPermissions(), r.checkSchemas(), r.planBrokerSettings()); err != nil {
		return err
	}
	r.wasOpen, r.createsTopics = map[string]bool{}, len(r.topicsIn(TopicMissing)) > 0
	for _, t := range r.topicsIn(TopicRestored) {
		r.wasOpen[t.Name] = true
	}
	if r.access, err = r.planAccess(topo); err != nil {
		return err
	}
	return r.forTopics(TopicMissing, func(t *TopicPlan) error {
		if t.Replication = r.options.Replication; t.Replication == 0 {
			t.Replication, t.followsSize = clustermeta.CopyFactor(t.source.Replication, t.source.FollowsSize, len(topo.brokers))
		}
		_, err := r.validateTopic(t)
		return err
	})
}

// selectTopics sets r.topics, and checks that the store has their chunks.
func (r *restoration) selectTopics() error {
	for _, name := range r.options.Topics {
		if !slices.ContainsFunc(r.manifest.Topics, func(t Topic) bool { return t.Name == name }) {
			return fmt.Errorf("backup %s has no topic %q; the same command with --dry-run and without --topic lists its topics", r.manifest.ID, name)
		}
	}
	stored, err := repository{r.env}.listChunks()
	if err != nil {
		return err
	}
	r.topics = []TopicPlan{}
	for i := range r.manifest.Topics {
		t := &r.manifest.Topics[i]
		selected := len(r.options.Topics) == 0 || slices.Contains(r.options.Topics, t.Name)
		if r.options.OnlySchemas || !selected {
			continue
		}
		if name := r.options.Prefix + t.Name; metadata.IsInternal(name) {
			return fmt.Errorf("the topic name %s is reserved; restore that topic with another --prefix, and the others with --topic", name)
		}
		for index, p := range t.Partitions {
			if err := stored.checkPresent(p.Chunks); err != nil {
				return fmt.Errorf("partition %s-%d: %w; pawl backup verify finds an intact backup", t.Name, index, err)
			}
		}
		own := Settings{}
		maps.Copy(own, t.Settings)
		maps.Copy(own, r.options.Settings)
		// portable drops the settings that make no sense in another cluster.
		r.topics = append(r.topics, TopicPlan{
			Name: r.options.Prefix + t.Name, Partitions: len(t.Partitions), Bytes: t.Bytes(),
			source: t, settings: resourceSettings{own.portable(), r.manifest.inheritedBy(t)}, restoreID: r.manifest.ID + "/" + t.Name,
		})
	}
	return nil
}

// refresh connects to the cluster and updates the state of each topic. An existing topic must come from this backup.
func (r *restoration) refresh() (*topology, error) {
	topo, err := r.client.connect()
	if err != nil {
		return nil, err
	}
	var existing []*kclient.Topic
	for _, t := range r.topics {
		if info := topo.byName[t.Name]; info != nil {
			existing = append(existing, info)
		}
	}
	settings, err := r.client.describeTopicSettings(existing)
	if err != nil {
		return nil, err
	}
	for i := range r.topics {
		t := &r.topics[i]
		s, exists := settings[t.Name]
		restoreID := s.value(metadata.RestoreIDConfig)
		if s.restorePending() { // otherwise a suffix shows that the topic was opened too early
			restoreID = strings.TrimSuffix(restoreID, backupwire.UnfinishedSuffix)
		}
		switch {
		case !exists:
			t.State = TopicMissing
			continue
		case restoreID != t.restoreID && s.restorePending():
			return nil, fmt.Errorf("topic %s is partly restored from %s; finish that restore with --id, or delete the topic", t.Name, restoreID)
		case restoreID != t.restoreID || len(topo.byName[t.Name].Leaders) < t.Partitions:
			return nil, fmt.Errorf("topic %s already exists, and a restore never overwrites one; delete it, or use --topic or --prefix", t.Name)
		case s.restorePending():
			t.State = TopicPartial
		default:
			t.State = TopicRestored
		}
		t.Replication, t.existing = topo.byName[t.Name].Replication, s
	}
	return topo, nil
}

// checkRestoredMatch returns an error if an option differs from a topic that is already restored, and so would be ignored.
func (r *restoration) checkRestoredMatch() error {
	const advice = "delete the topic first to restore it again, or select other topics with --topic"
	for _, t := range r.topicsIn(TopicRestored) {
		if n := r.options.Replication; n != 0 && n != t.Replication {
			return fmt.Errorf("topic %s is already restored, without --replication %d; %s", t.Name, n, advice)
		}
		for _, name := range r.options.Settings.names() {
			if value := strings.TrimSpace(string(r.options.Settings[name])); !strings.EqualFold(value, t.existing.value(name)) {
				return fmt.Errorf("topic %s is already restored, without --set %s=%s; %s", t.Name, name, value, advice)
			}
		}
	}
	return nil
}

// countGroups sets p.Groups, and warns of the offsets in topics that are already open, which restoreOffsets skips.
func (p *RestorePlan) countGroups() {
	isOpen := map[string]bool{}
	for _, t := range p.Topics {
		isOpen[t.source.Name] = t.State == TopicRestored
	}
	var skipped []string
	for _, g := range p.restoration.selectGroups() {
		if slices.ContainsFunc(g.Offsets, func(o Offset) bool { return isOpen[o.Topic] }) {
			skipped = append(skipped, string(g.ID))
		}
		if len(g.Offsets) == 0 || len(g.Settings) > 0 || slices.ContainsFunc(g.Offsets, func(o Offset) bool { return !isOpen[o.Topic] }) {
			p.Groups++
		}
	}
	if len(skipped) > 0 {
		text := fmt.Sprintf("no offsets are written in topics that are already restored, since groups may have moved on there, such as %q; "+
			"if an earlier restore has left them out, restore those topics again under a --prefix, or after deleting them", skipped[0])
		p.Warnings, p.Summary = append(p.Warnings, text), append(p.Summary, text)
	}
}

// checkGroupPermissions finds missing ACLs on the groups before the records are copied.
func (r *restoration) checkGroupPermissions() error {
	if !r.hasAuthorizer {
		return nil
	}
	groups := r.selectGroups()
	return kclient.ForEach(r.env, len(groups), copyWorkers, func(i int) error {
		return wrapf(r.client.checkMayRestore(groups[i]), "group %q", groups[i].ID)
	})
}

// selectGroups returns the groups to restore, with only the offsets of the selected topics.
func (r *restoration) selectGroups() (groups []Group) {
	if r.options.SkipOffsets {
		return nil
	}
	selected := map[string]bool{}
	for _, t := range r.topics {
		selected[t.source.Name] = true
	}
	for _, g := range r.manifest.Groups {
		g.ID = Text(r.options.Prefix) + g.ID
		g.Offsets = slices.DeleteFunc(slices.Clone(g.Offsets), func(o Offset) bool { return !selected[o.Topic] })
		if len(g.Offsets) > 0 || r.options.isWhole() {
			groups = append(groups, g)
		}
	}
	return groups
}

// warnings returns the plan's warnings. format writes those about single topics.
func (r *restoration) warnings(format func([]impact.Effect) []string) []string {
	var notes []impact.Effect
	warnings := append([]string{}, r.defaultsWarnings()...)
	if r.options.ID == "" && len(r.manifest.Foreign) > 0 {
		warnings = append(warnings, describeForeign(r.manifest.Foreign)+"; --id selects one of those")
	}
	for _, t := range r.topics {
		if t.State == TopicMissing && r.options.Replication == 0 && t.Replication < t.source.Replication {
			notes = append(notes, impact.Note(t.Name, "topic %s: the replication factor is lowered from %d to %d, the number of active brokers",
				t.Name, t.source.Replication, t.Replication))
		}
		if t.State == TopicPartial { // an earlier command may have had other options
			t.settings = resourceSettings{maps.Clone(t.existing.own), t.existing.inherited}
			maps.Copy(t.settings.own, r.options.Settings)
		}
		if t.State != TopicRestored {
			for _, text := range t.retentionWarnings(r.env.Wall()) {
				notes = append(notes, impact.Note(t.Name, "%s", text))
			}
		}
		otherReplication := r.options.Replication != 0 && r.options.Replication != t.Replication
		if t.State == TopicPartial && (len(r.options.Settings) > 0 || otherReplication) {
			notes = append(notes, impact.Note(t.Name, "topic %s: it exists already, so it keeps its replication factor, and gets --set when it is complete", t.Name))
		}
	}
	warnings = append(warnings, format(notes)...)
	if r.options.isWhole() && len(r.manifest.ACLs) > 0 && !r.hasAuthorizer {
		warnings = append(warnings, "the ACLs are not restored, because the cluster has no authorizer; set authorizer.class.name and repeat the command")
	}
	return append(warnings, slices.Concat(r.schemaWarnings(), r.access.warnings())...)
}

// retentionWarnings says which records retention or a new compaction may delete after the restore.
func (t *TopicPlan) retentionWarnings(now record.Timestamp) (warnings []string) {
	original := resourceSettings{t.source.Settings, t.source.Inherited}
	if t.settings.hasPolicy("compact") && original.value("cleanup.policy") == "delete" && t.Bytes > 0 {
		warnings = append(warnings, fmt.Sprintf("topic %s: it was not compacted, and compaction will delete its records without a key and all but the last of each key", t.Name))
	}
	if !t.settings.hasPolicy("delete") {
		return warnings
	}
	maxAgeMillis, _ := strconv.ParseInt(t.settings.value("retention.ms"), 10, 64)
	maxBytes, _ := strconv.ParseInt(t.settings.value("retention.bytes"), 10, 64)
	var tooOld, tooLarge int64
	for _, p := range t.source.Partitions {
		for _, c := range p.Chunks {
			if maxAgeMillis >= 0 && c.OldestMillis > 0 && int64(now-c.OldestMillis) > maxAgeMillis {
				tooOld += c.Bytes
			}
		}
		if maxBytes >= 0 {
			tooLarge += max(p.Bytes()-maxBytes, 0)
		}
	}
	warn := func(bytes int64, setting string) {
		if bytes > 0 {
			percent := (100*bytes + t.Bytes - 1) / t.Bytes // rounded up
			warnings = append(warnings, fmt.Sprintf("topic %s: %s=%s will delete up to %d%% of its records when its retention resumes; to keep them for good, add --set %[2]s=-1",
				t.Name, setting, t.settings.value(setting), percent))
		}
	}
	warn(tooOld, "retention.ms")
	warn(tooLarge, "retention.bytes")
	return warnings
}
