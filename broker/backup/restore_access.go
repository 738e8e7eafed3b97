package backup

// This file decides which users, ACLs and quotas a restore adds. A new cluster gets all. In a cluster that is in use,
// nothing changes for the topics and groups that the restore does not create, nor for the cluster itself.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
)

// accessPlan divides the users, ACLs and quotas of a backup that the cluster lacks.
type accessPlan struct {
	added, omitted accessEntries
	conflicting    []User // left out even with AllAccess, since the user has another credential
	restrictions   restrictions
	uncopied       []ACL // of the selected topics and groups, if the restore is not whole
	effects        []impact.AccessEffect
	unknown        error // why effects could not be computed, if the restore can do without them
}

type accessEntries struct {
	users  []User
	acls   []ACL
	quotas []Quota
}

func (e accessEntries) isEmpty() bool { return len(e.users)+len(e.acls)+len(e.quotas) == 0 }

// finishedKey is in the cluster's history once a whole restore of the backup has finished. Before that, open topics may
// still lack their ACLs. After it, a missing ACL has been deleted on purpose.
func (r *restoration) finishedKey() string { return "restored-" + r.manifest.ID }

func (r *restoration) hasAccess() bool {
	return r.options.isWhole() && !accessEntries{r.manifest.Users, r.manifest.ACLs, r.manifest.Quotas}.isEmpty()
}

func (r *restoration) planAccess(topo *topology) (p accessPlan, err error) {
	if !r.options.isWhole() && len(r.topics) > 0 && (r.options.Prefix != "" || len(r.manifest.ACLs) > 0) {
		if p.effects, p.uncopied, p.unknown = r.selectionEffects(); kclient.Retriable(p.unknown) {
			return p, p.unknown
		}
	}
	if !r.hasAccess() {
		return p, nil
	}
	current, enforced, aclErr := r.client.describeACLs()
	users, conflicting, userErr := r.client.missingUsers(r.manifest.Users)
	quotas, quotaErr := r.client.missingQuotas(r.manifest.Quotas)
	p.added, p.conflicting = accessEntries{users: users, quotas: quotas}, conflicting
	if enforced {
		p.added.acls = without(r.manifest.ACLs, current)
	}
	if err := cmp.Or(aclErr, userErr, quotaErr); err != nil || p.added.isEmpty() {
		return p, err
	}
	existing, restored, err := r.listResources(topo)
	if err != nil {
		return p, err
	}
	settings, err := r.client.nodeSettings()
	if err != nil {
		return p, err
	}
	change := impact.AccessChange{Settings: settings, Before: toMetadata(current)}
	if len(existing) > 0 {
		existing = appendNamed(existing, restored, current)
	}
	if len(existing) > 0 && !r.options.AllAccess {
		if err := p.confine(change, existing, restored); err != nil {
			return p, err
		}
	}
	if p.restrictions, err = r.planRestrictions(change, p.added.acls, restored); err != nil {
		return p, err
	}
	if len(existing) == 0 { // a new cluster's plan would list every ACL, so it names only the topics that may have clients
		existing = []impact.Resource{impact.Cluster}
		restored = slices.DeleteFunc(restored, func(t impact.Resource) bool { return t.Type != kmsg.ACLResourceTypeTopic || !r.wasOpen[t.Name] })
	}
	change.After, change.AddedUsers = slices.Concat(change.Before, toMetadata(p.added.acls)), userNames(p.added.users)
	p.effects, err = change.Effects(slices.Concat(existing, restored))
	return p, err
}

// openWarnings names the restored topics and groups that this cluster opens to all principals, once it has added the ACLs.
func (r *restoration) openWarnings(added []ACL) ([]string, error) {
	acls, enforced, err := r.client.describeACLs()
	if err != nil || !enforced {
		return nil, err
	}
	change := impact.AccessChange{After: toMetadata(slices.Concat(acls, added))}
	if change.Settings, err = r.client.nodeSettings(); err != nil {
		return nil, err
	}
	var restored []impact.Resource
	for _, t := range r.topics {
		restored = append(restored, impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: t.Name})
	}
	for _, g := range r.selectGroups() {
		restored = append(restored, impact.Resource{Type: kmsg.ACLResourceTypeGroup, Name: string(g.ID)})
	}
	return change.OpenWarnings(restored)
}

// selectionEffects is for a restore that adds no ACLs. It compares the access to the restored topics and groups with
// that to their names in the backup, and returns the backup's ACLs on those names that the cluster lacks.
func (r *restoration) selectionEffects() (effects []impact.AccessEffect, uncopied []ACL, err error) {
	acls, enforced, err := r.client.describeACLs()
	if err != nil || !enforced {
		return nil, nil, err
	}
	var originals []impact.Resource
	for _, t := range r.topics {
		originals = append(originals, impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: t.source.Name})
	}
	for _, g := range r.selectGroups() {
		originals = append(originals, impact.Resource{Type: kmsg.ACLResourceTypeGroup, Name: string(g.ID)[len(r.options.Prefix):]})
	}
	uncopied, _ = split(without(r.manifest.ACLs, acls), func(a ACL) bool { return slices.ContainsFunc(originals, a.matches) })
	if r.options.Prefix == "" {
		return nil, uncopied, nil
	}
	change := impact.AccessChange{Before: toMetadata(acls), After: toMetadata(acls), FormerNames: map[impact.Resource]string{}}
	if change.Settings, err = r.client.nodeSettings(); err != nil {
		return nil, nil, err
	}
	var restored []impact.Resource
	for _, original := range originals {
		renamed := impact.Resource{Type: original.Type, Name: r.options.Prefix + original.Name}
		restored, change.FormerNames[renamed] = append(restored, renamed), original.Name
	}
	effects, err = change.Effects(restored)
	return effects, uncopied, err
}

// appendTrashed adds the names of the topics in the trash, to which an undelete gives the ACLs of those names.
func (c *client) appendTrashed(topics []string) ([]string, error) {
	req := wire.TrashRequest{Action: wire.TrashList}.Request()
	req.TimeoutMillis = brokerTimeoutMillis
	resp, err := send[*kmsg.AlterPartitionAssignmentsResponse](c, c.node, req)
	if err != nil {
		return nil, err
	}
	if err := kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage); kclient.Retriable(err) {
		return nil, err
	}
	listing, _ := wire.TrashListingOf(resp) // an older release has no trash
	for _, t := range listing.Topics {
		if !slices.Contains(topics, t.Topic) {
			topics = append(topics, t.Topic)
		}
	}
	return topics, nil
}

// listResources returns the topics and groups that the restore creates, and the cluster with all its others. existing is
// empty if the cluster is new: it has no other topic, and has finished neither a backup nor a restore.
func (r *restoration) listResources(topo *topology) (existing, restored []impact.Resource, err error) {
	h, err := r.client.readHistory()
	if err != nil {
		return nil, nil, err
	}
	// An open topic belongs to this restore only if that may have been interrupted after opening it.
	resumes := !r.createsTopics && !h.has(r.finishedKey())
	isRestored := map[string]bool{}
	for _, t := range r.topics {
		if isRestored[t.Name] = resumes || !r.wasOpen[t.Name]; isRestored[t.Name] {
			restored = append(restored, impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: t.Name})
		}
	}
	topics, err := r.client.admin().ListResources(kmsg.ConfigResourceTypeTopic)
	if err == nil {
		topics, err = r.client.appendTrashed(topics)
	}
	topics = slices.DeleteFunc(topics, func(name string) bool { return isRestored[name] })
	hasTopics := slices.ContainsFunc(topics, func(name string) bool { return !metadata.IsInternal(name) })
	if err != nil || !hasTopics && h.lastMillis == 0 && len(h.keys) == 0 {
		return nil, restored, err
	}
	existing = []impact.Resource{impact.Cluster}
	restoredIDs := map[[16]byte]bool{}
	for _, t := range topo.topics {
		restoredIDs[t.ID] = isRestored[t.Name]
	}
	for _, name := range topics {
		existing = append(existing, impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name})
	}
	// A group is the cluster's own if it has an offset in one of the cluster's own topics.
	committed, committedErr := r.client.readOffsets(topo, false)
	shared, sharedErr := r.client.readOffsets(topo, true)
	isOwn := map[string]bool{}
	for _, o := range slices.Concat(committed, shared) {
		if !isOwn[o.group] && !isRestored[o.Topic] && !restoredIDs[o.topicID] {
			isOwn[o.group] = true
			existing = append(existing, impact.Resource{Type: kmsg.ACLResourceTypeGroup, Name: o.group})
		}
	}
	for _, g := range r.selectGroups() {
		if !isOwn[string(g.ID)] && slices.ContainsFunc(g.Offsets, func(o Offset) bool { return isRestored[o.Topic] }) {
			restored = append(restored, impact.Resource{Type: kmsg.ACLResourceTypeGroup, Name: string(g.ID)})
		}
	}
	return existing, restored, cmp.Or(committedErr, sharedErr)
}

// appendNamed adds to existing what the cluster's ACLs name besides, such as a transactional id or a future topic, since a
// restored user could get those ACLs. A name that ends in * stands for all that begin like it.
func appendNamed(existing, restored []impact.Resource, acls []ACL) []impact.Resource {
	known := map[impact.Resource]bool{}
	for _, r := range slices.Concat(existing, restored) {
		known[r] = true
	}
	for _, a := range acls {
		r := impact.Resource{Type: a.ResourceType, Name: string(a.Resource)}
		if a.PatternType == kmsg.ACLResourcePatternTypePrefixed {
			r.Name += "*"
		}
		if !known[r] {
			existing, known[r] = append(existing, r), true
		}
	}
	return existing
}

// confine reduces p.added to what affects only the restored resources. A prefixed or wildcard ACL becomes a literal one
// on each that it matches, since leaving it out could open them to more principals than the backup does.
func (p *accessPlan) confine(change impact.AccessChange, existing, restored []impact.Resource) error {
	all := p.added
	var literals []ACL
	for _, a := range all.acls {
		for _, resource := range restored {
			if a.matches(resource) {
				literal := a
				literal.PatternType, literal.Resource = kmsg.ACLResourcePatternTypeLiteral, Text(resource.Name)
				literals = append(literals, literal)
			}
		}
	}
	p.added, p.omitted = accessEntries{acls: without(literals, nil)}, accessEntries{acls: without(all.acls, literals)}

	change.Before = slices.Concat(change.Before, toMetadata(p.added.acls))
	change.After, change.AddedUsers = change.Before, userNames(all.users)
	onRestored, restoredErr := change.Effects(restored)
	onExisting, existingErr := change.Effects(existing)
	isConfined := map[string]bool{} // by principal
	for i, e := range slices.Concat(onRestored, onExisting) {
		isConfined[e.Principal] = i < len(onRestored)
	}
	p.added.users, p.omitted.users = split(all.users, func(u User) bool { return isConfined["User:"+string(u.Name)] })
	p.added.quotas, p.omitted.quotas = split(all.quotas, func(q Quota) bool { return q.Entity["user"] != nil && isConfined["User:"+string(*q.Entity["user"])] })
	return cmp.Or(restoredErr, existingErr)
}

func (a ACL) matches(r impact.Resource) bool {
	pattern := metadata.ResourcePattern{Pattern: a.PatternType, Name: string(a.Resource)}
	return a.ResourceType == r.Type && len(impact.Matching(pattern, []string{r.Name})) > 0
}

func (a ACL) describe() string {
	return fmt.Sprintf("ACL %s %s %s from %s on %s %s %q", a.Principal, a.Permission, a.Operation, a.Host, a.PatternType, a.ResourceType, a.Resource)
}

// without returns the distinct ACLs of list that others lacks.
func without(list, others []ACL) (rest []ACL) {
	seen := map[ACL]bool{}
	for i, a := range slices.Concat(others, list) {
		if i >= len(others) && !seen[a] {
			rest = append(rest, a)
		}
		seen[a] = true
	}
	return rest
}

func split[T any](list []T, test func(T) bool) (passed, failed []T) {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !test(v) }), slices.DeleteFunc(slices.Clone(list), test)
}

func userNames(users []User) (names []string) {
	for _, u := range users {
		names = append(names, string(u.Name))
	}
	return slices.Compact(names)
}

// warnings names each entry that is left out.
func (p accessPlan) warnings() (warnings []string) {
	if p.unknown != nil {
		return []string{"cannot tell whose access changes: " + p.unknown.Error()}
	}
	for _, a := range p.uncopied {
		warnings = append(warnings, "not restored with --topic or --prefix: "+a.describe())
	}
	warnings = append(warnings, p.restrictions.warnings()...)
	for _, name := range userNames(p.conflicting) {
		warnings = append(warnings, fmt.Sprintf("not restored: the credentials of user %q, who has others here; "+
			"the password here stays, and the user's restored ACLs apply to any client that logs in with it", name))
	}
	if p.omitted.isEmpty() {
		return warnings
	}
	warnings = append(warnings, "the cluster is in use, so only access to the restored topics and groups comes back; "+
		"to restore the rest too, review the plan of --all-access --dry-run, and add --all-access")
	for _, name := range userNames(p.omitted.users) {
		warnings = append(warnings, fmt.Sprintf("not restored: user %q", name))
	}
	for _, a := range p.omitted.acls {
		warnings = append(warnings, "not restored: "+a.describe())
	}
	for _, q := range p.omitted.quotas {
		warnings = append(warnings, "not restored: quota "+q.name())
	}
	return warnings
}

// restoreAccess plans again, since the cluster may have come into use while the records were copied.
func (r *restoration) restoreAccess(topo *topology) error {
	p, err := r.planAccess(topo)
	if err != nil {
		return err
	}
	planned := r.access.added
	isUnplanned := func(u User) bool { return !slices.Contains(userNames(planned.users), string(u.Name)) }
	if r.options.AllAccess && (len(without(p.added.acls, planned.acls)) > 0 || slices.ContainsFunc(p.added.users, isUnplanned)) {
		return errors.New("a user or an ACL of the backup has been deleted since the plan was made, so review a new plan")
	}
	p.restrictions = r.access.restrictions // the plan has warned of those
	if warnings := p.warnings(); !slices.Equal(warnings, r.access.warnings()) {
		for _, text := range warnings {
			r.env.Warn(text)
		}
	}
	r.access = p
	// Quotas come first, since a repeated restore finds them by the users that are missing.
	if err := r.client.addQuotas(p.added.quotas); err != nil {
		return err
	}
	err = r.client.addUsers(p.added.users)
	if err != nil || !r.hasAuthorizer && len(r.manifest.ACLs) > 0 { // the plan advises repeating the command with an authorizer
		return err
	}
	h, err := r.client.readHistory()
	if err == nil {
		err = r.client.addACLs(p.added.acls)
	}
	if err != nil {
		return err
	}
	const validateOnly = false
	err = r.client.admin().AlterConfigs(kmsg.ConfigResourceTypeBroker, "", h.change(kmsg.IncrementalAlterConfigOpAppend, r.finishedKey()), validateOnly)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) { // by the restored ACLs
		return nil
	}
	return err
}
