package cli

// This file works out how a command changes who may do what.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/impact"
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

// checkLockout rejects adding and removing ACLs if the caller could not undo that. If only the broker knows the
// caller's principal, it rejects the end of the last grant.
func (a *App) checkLockout(ctx context.Context, client *kgo.Client, added, removed []acl) error {
	onCluster := func(e acl) bool { return e.ResourceType == kmsg.ACLResourceTypeCluster }
	if !slices.ContainsFunc(slices.Concat(added, removed), onCluster) {
		return nil
	}
	before, err := describeACLs(ctx, client, everyACL)
	if err != nil {
		return err
	}
	after := slices.DeleteFunc(slices.Concat(before, added), func(e acl) bool { return slices.Contains(removed, e) })
	keepsGrant := slices.ContainsFunc(after, func(e acl) bool {
		return onCluster(e) && e.Permission == kmsg.ACLPermissionTypeAllow && (e.Operation == kmsg.ACLOperationAlter || e.Operation == kmsg.ACLOperationAll)
	})
	caller := a.Principal(ctx)
	change := impact.AccessChange{Before: toMetadata(before), After: toMetadata(after), Principals: []string{caller}}
	change.Settings, _ = authorizerSettings(ctx, client)            // a caller who may not read them is no super user
	effects, _ := change.Effects([]impact.Resource{impact.Cluster}) // the broker reports an invalid ACL
	for _, e := range effects {
		mayBeCaller := e.Principal == caller
		if caller == "" {
			mayBeCaller = len(removed) > 0 && !keepsGrant && e.Principal != ""
		}
		if mayBeCaller && !e.Gains && slices.Contains(e.Operations, kmsg.ACLOperationAlter.String()) {
			return fmt.Errorf("%s, which could lock you out: %s", e, lockoutAdvice)
		}
	}
	return nil
}

// checkOwnCredential rejects the deletion of the credential with which the command has logged in. The user's other
// mechanism is no substitute, since the brokers may not have it enabled.
func (a *App) checkOwnCredential(ctx context.Context, deleted []credential) error {
	_, login, _ := a.config.credentials()
	for _, c := range deleted {
		if login != nil && login.Name() == c.Mechanism && a.Principal(ctx) == "User:"+c.User {
			return fmt.Errorf("you are logged in with the %s credential of %q, so deleting it could lock you out: %s", c.Mechanism, c.User, lockoutAdvice)
		}
	}
	return nil
}

const lockoutAdvice = "run the command as another administrator, or add --force"
