package link

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// accessScope tells the names to which the source's ACLs apply from this cluster's own. Its lists are sorted.
type accessScope struct {
	// mirrored has the link's topics and groups, including those that the round is about to create.
	mirrored map[kmsg.ACLResourceType][]string
	// released has the topics that were promoted or failed over, whose ACLs no longer follow the source.
	released  []string
	ownTopics []string
	// own has the names that no copied pattern may cover. It lacks a type whose names could not be read.
	own        map[kmsg.ACLResourceType][]string
	keptGrants []metadata.ResourcePattern
	ownGroups  map[string]bool // those with an offset in one of ownTopics
	// sharedGroups has the selected ones of ownGroups that the source has too.
	sharedGroups   []string
	excludedGroups []string // those with an ACL for which isOfExcludedGroup is true
	// guarded has the names that are no longer mirrored, but keep the denials that were copied for them.
	guarded map[kmsg.ACLResourceType][]string
	orphans map[string]bool // see addOrphans
}

// internalTopics is sorted.
var internalTopics = []string{
	metadata.ConsumerOffsets, metadata.Schemas, metadata.ShareGroupState, metadata.TransactionState,
}

// retained returns the names whose copied ACLs stay, but no longer follow the source.
func (scope accessScope) retained(resource kmsg.ACLResourceType) []string {
	switch resource {
	case kmsg.ACLResourceTypeTopic:
		return scope.released
	case kmsg.ACLResourceTypeGroup:
		return scope.excludedGroups
	}
	return nil
}

func (s *syncRound) topicScope() (scope accessScope) {
	topics := slices.DeleteFunc(sortedKeys(s.source.topics), func(name string) bool {
		_, exists := s.image.Topic(name)
		return exists || !s.wantsTopic(name) || s.image.Released(s.link.ID, name)
	})
	for t := range s.image.Topics() {
		switch {
		case s.owns(t) && t.Mirror.ReadOnly():
			topics = append(topics, t.Name)
		case s.owns(t):
			scope.released = append(scope.released, t.Name)
		case !isInternal(t.Name):
			scope.ownTopics = append(scope.ownTopics, t.Name)
		}
	}
	slices.Sort(topics)
	slices.Sort(scope.released)
	slices.Sort(scope.ownTopics)
	scope.mirrored = map[kmsg.ACLResourceType][]string{kmsg.ACLResourceTypeTopic: topics}
	own := slices.Clone(scope.ownTopics)
	for t := range s.image.Trash() {
		if !s.owns(t) {
			own = append(own, t.OriginalName())
		}
	}
	slices.Sort(own)
	scope.own = map[kmsg.ACLResourceType][]string{kmsg.ACLResourceTypeTopic: own}
	return scope
}

// addOwnIDs finds the transactional ids whose producers may write to this cluster's own topics.
func (s *accessSync) addOwnIDs(scope *accessScope, acls []metadata.ACL) error {
	isOnIDs := func(a metadata.ACL) bool { return a.Resource == kmsg.ACLResourceTypeTransactionalId }
	if len(scope.ownTopics) == 0 || !slices.ContainsFunc(acls, isOnIDs) {
		return nil
	}
	ids := map[string]bool{}
	for _, node := range s.coordinators(metadata.TransactionState) {
		resp, err := kclient.Send[*kmsg.ListTransactionsResponse](s.dest.Client, node, kmsg.NewPtrListTransactionsRequest())
		if err == nil {
			err = kclient.BrokerError(resp.ErrorCode, nil)
		}
		if err != nil {
			return err
		}
		for _, t := range resp.TransactionStates {
			ids[t.TransactionalID] = true
		}
	}
	scope.own[kmsg.ACLResourceTypeTransactionalId] = sortedKeys(ids)
	return nil
}

// addGroups adds the selected groups that the source has, or names in an ACL, unless they are this cluster's own. A group
// that has copied ACLs stays while it exists here, since the source forgets one that has moved. After an error it stays too.
func (s *accessSync) addGroups(scope *accessScope, acls []metadata.ACL) error {
	isOnGroups := func(a metadata.ACL) bool { return a.Resource == kmsg.ACLResourceTypeGroup }
	hasAny := slices.ContainsFunc(acls, isOnGroups)
	for a := range s.image.ACLs().All() {
		hasAny = hasAny || isOnGroups(*a)
	}
	if !hasAny {
		return nil
	}
	existing, localErr := s.findOwnGroups(scope)
	listed := make([][]*kclient.Group, len(s.source.brokers))
	err := kclient.ForEach(s.env, len(listed), kclient.MaxInFlight, func(i int) (err error) {
		listed[i], err = clustermeta.ListGroups(s.source.Client, s.source.brokers[i], clustermeta.AllShards)
		return err
	})
	var names []string
	if localErr == nil || len(scope.ownTopics) == 0 { // otherwise any group may be this cluster's own
		for _, g := range slices.Concat(listed...) {
			names = append(names, g.ID)
			if scope.ownGroups[g.ID] && s.selectsGroup(g.ID) {
				scope.sharedGroups = append(scope.sharedGroups, g.ID)
			}
		}
		slices.Sort(scope.sharedGroups)
		scope.own[kmsg.ACLResourceTypeGroup] = where(sortedKeys(existing), func(name string) bool {
			mayReadOwn := len(scope.ownTopics) > 0 && existing[name].State != "Empty" && !slices.Contains(names, name)
			return scope.ownGroups[name] || mayReadOwn
		})
		for _, a := range acls {
			// A group that only this cluster has may be reading its own topics, and not have committed yet.
			if g := existing[a.Name]; isOnGroups(a) && isLiteral(a) && (g == nil || g.State == "Empty" || len(scope.ownTopics) == 0) {
				names = append(names, a.Name)
			}
		}
	}
	err = cmp.Or(err, localErr)
	for a := range s.image.ACLs().All() {
		if isOnGroups(*a) && (err != nil || existing[a.Name] != nil) && s.isCopy(&metadata.ACLChange{ACL: *a}) && isLiteral(*a) {
			names = append(names, a.Name)
		}
		if s.isOfExcludedGroup(*a, *scope) {
			scope.excludedGroups = append(scope.excludedGroups, a.Name)
		}
	}
	slices.Sort(scope.excludedGroups)
	scope.excludedGroups = slices.Compact(scope.excludedGroups)
	slices.Sort(names)
	scope.mirrored[kmsg.ACLResourceTypeGroup] = slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return name == "" || name == "*" || scope.ownGroups[name] || !s.selectsGroup(name) // a group may have the wildcard's name
	})
	return err
}

// addGuarded sets scope.guarded: the groups that have begun to read this cluster's own topics too, and the transactional
// ids whose literal grants outlive a pattern's denial. Removing a denial there would let a principal in unannounced.
func (s *accessSync) addGuarded(scope *accessScope) {
	var ids []string
	for a := range s.image.ACLs().All() {
		if a.Resource == kmsg.ACLResourceTypeTransactionalId && isLiteral(*a) && s.isCopy(&metadata.ACLChange{ACL: *a}) {
			ids = append(ids, a.Name)
		}
	}
	slices.Sort(ids)
	scope.guarded = map[kmsg.ACLResourceType][]string{
		kmsg.ACLResourceTypeTransactionalId: slices.Compact(ids),
		kmsg.ACLResourceTypeGroup:           sortedKeys(scope.ownGroups),
	}
}

// addOrphans finds the mirrors whose topics the source has deleted or re-created. Its ACLs for such a name are about other
// records, or were lost with the topic, so the mirror keeps its own. Spec.AllAccess copies the ACLs as they are.
func (s *accessSync) addOrphans(scope *accessScope) {
	scope.orphans = map[string]bool{}
	for t := range s.image.Mirrors(s.link.ID) {
		if s.spec.AllAccess || !t.Mirror.ReadOnly() {
			continue
		}
		source := s.source.topics[t.Name]
		if source == nil { // the source's ACLs may only hide it
			topics, _ := s.source.topicsAt(s.source.Node, t.Name)
			source = topics[t.Name]
		}
		scope.orphans[t.Name] = source == nil || kclient.Retriable(source.Err) && s.source.topics[t.Name] == nil || mismatch(t, source) != ""
	}
}

func (scope accessScope) isOfOrphan(a metadata.ACL) bool {
	return a.Resource == kmsg.ACLResourceTypeTopic && isLiteral(a) && scope.orphans[a.Name]
}

// findOwnGroups sets scope.ownGroups, and returns all of this cluster's groups.
func (s *accessSync) findOwnGroups(scope *accessScope) (existing map[string]*kclient.Group, err error) {
	reader := groupReader{client: s.dest.Client, selects: func(string) bool { return true }, topics: map[[16]byte]string{}, names: map[string]bool{}}
	for _, name := range scope.ownTopics {
		t, _ := s.image.Topic(name)
		reader.topics[t.ID], reader.names[name] = name, true
	}
	groups, err := reader.read(s.coordinators(metadata.ConsumerOffsets))
	existing, scope.ownGroups = map[string]*kclient.Group{}, map[string]bool{}
	for _, g := range groups {
		if existing[g.ID] = g; len(g.Offsets.Offsets) > 0 {
			scope.ownGroups[g.ID] = true
		}
		if kclient.Retriable(g.Offsets.Err) {
			err = cmp.Or(err, g.Offsets.Err)
		}
	}
	return existing, err
}
