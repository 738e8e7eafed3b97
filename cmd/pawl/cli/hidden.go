package cli

// Brokers silently omit from their lists what the caller may not describe. This file finds out whether they might.

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// mayBeHidden reports whether ACLs hide some topic or transactional id from the caller. It tries a made-up name, and
// one within each pattern of the ACLs that the caller may read.
func mayBeHidden(ctx context.Context, client *kgo.Client, resource kmsg.ACLResourceType) (bool, error) {
	acls, err := describeACLs(ctx, client, everyACL)
	if errors.Is(err, kerr.SecurityDisabled) {
		return false, nil
	} else if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return false, err
	}
	names := []string{rand.Text()}
	for _, e := range acls {
		if e.ResourceType == resource && e.Name != "*" {
			names = append(names, e.Name) // a prefix matches itself
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if resource == kmsg.ACLResourceTypeTopic {
		topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, names...)
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			return true, nil
		}
		return slices.ContainsFunc(topics.Sorted(), func(t kadm.TopicDetail) bool { return errors.Is(t.Err, kerr.TopicAuthorizationFailed) }), err
	}
	const transactionCoordinator = 1
	resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: transactionCoordinator, CoordinatorKeys: names}).RequestWith(ctx, client)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(resp.Coordinators, func(c kmsg.FindCoordinatorResponseCoordinator) bool {
		return c.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code
	}), nil
}
