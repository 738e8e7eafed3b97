package cli

// This file works out how a command changes who may do what.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
)

var everyACL = []acl{{
	Permission: kmsg.ACLPermissionTypeAny, Operation: kmsg.ACLOperationAny, ResourceType: kmsg.ACLResourceTypeAny, Pattern: kmsg.ACLResourcePatternTypeAny,
}}

func toMetadata(acls []acl) (converted []metadata.ACL) {
	for _, e := range acls {
		converted = append(converted, metadata.ACL{
			ResourcePattern: metadata.ResourcePattern{Resource: e.ResourceType, Pattern: e.Pattern, Name: e.Name},
			Principal:       e.Principal, Host: e.Host, Operation: e.Operation, Permission: e.Permission,
		})
	}
	return converted
}

// authorizerSettings returns the settings of a broker that enforces ACLs. With an error, it returns their defaults.
func authorizerSettings(ctx context.Context, client *kgo.Client) (map[string]string, error) {
	settings, admin := map[string]string{}, kadm.NewClient(client)
	cluster, err := admin.BrokerMetadata(ctx)
	var brokers kadm.ResourceConfigs
	if err == nil {
		brokers, err = admin.DescribeBrokerConfigs(ctx, cluster.Controller)
	}
	for _, b := range brokers {
		err = b.Err
		for _, c := range b.Configs {
			settings[c.Key] = c.MaybeValue()
		}
	}
	settings["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	return settings, err
}

// renameEffects says who gains or loses access to the records of a topic that gets another name.
func renameEffects(ctx context.Context, client *kgo.Client, from, to string) (sentences []string, err error) {
	acls, err := describeACLs(ctx, client, everyACL)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	topic := impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: to}
	change := impact.AccessChange{Before: toMetadata(acls), After: toMetadata(acls), FormerNames: map[impact.Resource]string{topic: from}}
	if change.Settings, err = authorizerSettings(ctx, client); err != nil {
		return nil, err
	}
	effects, err := change.Effects([]impact.Resource{topic})
	for _, e := range effects {
		sentences = append(sentences, e.String())
	}
	return sentences, err
}

// withAccessNotes runs alter, says who gains or loses access by it, and returns the ACLs that it has added or removed.
// It reads the cluster first, since the change may take that permission away.
func (ac aclCommands) withAccessNotes(ctx context.Context, client *kgo.Client, alter func() (added, removed []acl, err error)) ([]acl, error) {
	settings, unknown := authorizerSettings(ctx, client)
	// Only pawl reveals the authorizer's settings.
	isPawl := slices.ContainsFunc(slices.Collect(maps.Keys(settings)), func(name string) bool { return strings.HasPrefix(name, "pawl.") })
	var before []acl
	var topics []string
	if isPawl {
		var aclErr, topicErr error
		before, aclErr = describeACLs(ctx, client, everyACL)
		topics, topicErr = ac.topicsWithTrash(ctx, client)
		unknown = cmp.Or(unknown, aclErr, topicErr)
	}
	added, removed, err := alter()
	changed := slices.Concat(added, removed)
	if err != nil || !isPawl && unknown == nil {
		return changed, err
	}
	after := slices.DeleteFunc(slices.Concat(before, added), func(e acl) bool { return slices.Contains(removed, e) })
	change := impact.AccessChange{Settings: settings, Before: toMetadata(before), After: toMetadata(after)}
	effects, err := change.Effects(resourcesOf(changed, topics))
	if err = cmp.Or(unknown, err); err != nil {
		ac.console.printNote("cannot tell whose access changes: " + err.Error())
		return changed, nil
	}
	for _, e := range effects {
		ac.console.printNote(e.String())
	}
	return changed, nil
}

// topicsWithTrash returns the sorted names of the topics, and those to which an undelete would bring one back.
func (ac aclCommands) topicsWithTrash(ctx context.Context, client *kgo.Client) ([]string, error) {
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx)
	trash, _ := ac.conn.requestTrash(ctx, client, wire.TrashRequest{Action: wire.TrashList}) // an older release has none
	names := topics.Names()
	for _, t := range trash.Topics {
		names = append(names, t.Topic)
	}
	slices.Sort(names)
	return names, err
}

// resourcesOf returns the resources that ACLs name. It expands their prefixes and wildcards only for the sorted topics.
func resourcesOf(acls []acl, topics []string) (resources []impact.Resource) {
	for _, e := range toMetadata(acls) {
		var names []string
		if e.Resource == kmsg.ACLResourceTypeCluster {
			names = impact.Matching(e.ResourcePattern, []string{impact.Cluster.Name})
		} else if e.Pattern == kmsg.ACLResourcePatternTypeLiteral && e.Name != "*" {
			names = []string{e.Name}
		} else if e.Resource == kmsg.ACLResourceTypeTopic {
			names = impact.Matching(e.ResourcePattern, topics)
		} else {
			names = []string{strings.TrimSuffix(e.Name, "*") + "*"} // stands for all that match
		}
		for _, name := range names {
			resources = append(resources, impact.Resource{Type: e.Resource, Name: name})
		}
	}
	slices.SortFunc(resources, func(a, b impact.Resource) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
	})
	return slices.Compact(resources)
}

// warnOfLockout warns before ACLs are added and removed if the caller could not undo that. If only the broker knows the
// caller's principal, it warns of the end of the last grant.
func (ac aclCommands) warnOfLockout(ctx context.Context, client *kgo.Client, added, removed []acl) {
	onCluster := func(e acl) bool { return e.ResourceType == kmsg.ACLResourceTypeCluster }
	if !slices.ContainsFunc(slices.Concat(added, removed), onCluster) {
		return
	}
	before, err := describeACLs(ctx, client, everyACL)
	if err != nil {
		return // withAccessNotes reports it
	}
	after := slices.DeleteFunc(slices.Concat(before, added), func(e acl) bool { return slices.Contains(removed, e) })
	keepsGrant := slices.ContainsFunc(after, func(e acl) bool {
		return onCluster(e) && e.Permission == kmsg.ACLPermissionTypeAllow && (e.Operation == kmsg.ACLOperationAlter || e.Operation == kmsg.ACLOperationAll)
	})
	caller := ac.conn.Principal(ctx)
	change := impact.AccessChange{Before: toMetadata(before), After: toMetadata(after), Principals: []string{caller}}
	change.Settings, _ = authorizerSettings(ctx, client)            // a caller who may not read them is no super user
	effects, _ := change.Effects([]impact.Resource{impact.Cluster}) // the broker reports an invalid ACL
	for _, e := range effects {
		mayBeCaller := e.Principal == caller
		if caller == "" {
			mayBeCaller = len(removed) > 0 && !keepsGrant && e.Principal != ""
		}
		if mayBeCaller && !e.Gains && slices.Contains(e.Operations, kmsg.ACLOperationAlter.String()) {
			fmt.Fprintln(ac.console.Err, "warning: losing ALTER on the cluster "+lockoutWarning)
			return
		}
	}
}

// warnOfOwnCredential warns of the deletion of the credential with which the command has logged in. The user's other
// mechanism is no substitute, since the brokers may not have it enabled.
func (uc userCommands) warnOfOwnCredential(ctx context.Context, deleted []credential) {
	_, login, _ := uc.conn.config.credentials()
	for _, c := range deleted {
		if login != nil && login.Name() == c.Mechanism && uc.conn.Principal(ctx) == "User:"+c.User {
			fmt.Fprintf(uc.console.Err, "warning: deleting your own %s credential %s\n", c.Mechanism, lockoutWarning)
		}
	}
}

const lockoutWarning = "could lock you out, until another administrator or a super user undoes it"
