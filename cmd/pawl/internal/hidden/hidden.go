// Package hidden finds out whether ACLs may hide resources from the caller, which brokers silently omit from their lists.
package hidden

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Topics reports whether the caller is not known to see every topic.
func Topics(ctx context.Context, client *kgo.Client) (bool, error) {
	names, unreadable, err := probes(ctx, client, kmsg.ACLResourceTypeTopic)
	if len(names) == 0 {
		return unreadable, err
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	return err == nil && slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode == kerr.TopicAuthorizationFailed.Code
	}), err
}

// TransactionalIDs reports whether the caller is not known to see every transactional id.
func TransactionalIDs(ctx context.Context, client *kgo.Client) (bool, error) {
	names, unreadable, err := probes(ctx, client, kmsg.ACLResourceTypeTransactionalId)
	if len(names) == 0 {
		return unreadable, err
	}
	const transactionCoordinator = 1
	resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: transactionCoordinator, CoordinatorKeys: names}).RequestWith(ctx, client)
	return err == nil && slices.ContainsFunc(resp.Coordinators, func(c kmsg.FindCoordinatorResponseCoordinator) bool {
		return c.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code
	}), err
}

// probes returns a made-up name, and a name within each pattern of the ACLs. A caller that may describe these may
// describe all. It returns none if the cluster has no authorizer, or the caller may not read the ACLs.
func probes(ctx context.Context, client *kgo.Client, resource kmsg.ACLResourceType) (names []string, unreadable bool, err error) {
	resp, err := (&kmsg.DescribeACLsRequest{ResourceType: resource, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}).RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil, false, nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return nil, true, nil
	case err != nil:
		return nil, false, err
	}
	madeUp := rand.Text()
	names = []string{madeUp}
	for _, r := range resp.Resources {
		if r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			names = append(names, r.ResourceName+madeUp)
		} else if r.ResourceName != "*" {
			names = append(names, r.ResourceName)
		}
	}
	return names, false, nil
}
