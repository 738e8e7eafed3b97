package kclient

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Admin reads and changes settings, ACLs, quotas and credentials through one broker.
type Admin struct {
	*Client
	Node int32
}

// DescribeConfigs returns the settings of resources of one type.
func (a Admin) DescribeConfigs(kind kmsg.ConfigResourceType, names []string, synonyms bool) (all []kmsg.DescribeConfigsResponseResource, err error) {
	const resourcesPerRequest = 500
	for batch := range slices.Chunk(names, resourcesPerRequest) {
		req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: synonyms}
		for _, name := range batch {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
		}
		resp, err := Send[*kmsg.DescribeConfigsResponse](a.Client, a.Node, req)
		if err != nil {
			return nil, err
		}
		if len(resp.Resources) != len(batch) {
			return nil, ErrIncomplete
		}
		for _, r := range resp.Resources {
			if err := BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
				return nil, fmt.Errorf("read the settings of %s %q: %w", strings.ToLower(kind.String()), r.ResourceName, err)
			}
		}
		all = append(all, resp.Resources...)
	}
	return all, nil
}

// ListResources returns the names of all topics, or of the groups with settings, whatever the ACLs on them.
func (a Admin) ListResources(kind kmsg.ConfigResourceType) (names []string, err error) {
	resp, err := Send[*kmsg.ListConfigResourcesResponse](a.Client, a.Node, &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kind)}})
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, fmt.Errorf("list the cluster's resources: %w", err)
	}
	if resp.Version == 0 { // lists only client metrics subscriptions
		return nil, kerr.UnsupportedVersion
	}
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	return names, nil
}

// AlterConfigs changes the settings of one resource atomically.
func (a Admin) AlterConfigs(kind kmsg.ConfigResourceType, name string, changes []kmsg.IncrementalAlterConfigsRequestResourceConfig, validateOnly bool) error {
	resp, err := Send[*kmsg.IncrementalAlterConfigsResponse](a.Client, a.Node, &kmsg.IncrementalAlterConfigsRequest{
		Resources:    []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name, Configs: changes}},
		ValidateOnly: validateOnly,
	})
	if err != nil {
		return err
	}
	if len(resp.Resources) != 1 {
		return ErrIncomplete
	}
	return BrokerError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// DescribeACLs returns all ACLs, or kerr.SecurityDisabled if the cluster has no authorizer.
func (a Admin) DescribeACLs() ([]kmsg.DescribeACLsResponseResource, error) {
	resp, err := Send[*kmsg.DescribeACLsResponse](a.Client, a.Node, &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return nil, err
	}
	return resp.Resources, BrokerError(resp.ErrorCode, resp.ErrorMessage)
}

// AlterQuota changes the quotas of one entity.
func (a Admin) AlterQuota(entry kmsg.AlterClientQuotasRequestEntry, validateOnly bool) error {
	req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}, ValidateOnly: validateOnly}
	resp, err := Send[*kmsg.AlterClientQuotasResponse](a.Client, a.Node, req)
	if err != nil {
		return err
	}
	if len(resp.Entries) != 1 {
		return ErrIncomplete
	}
	return BrokerError(resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage)
}

// AlterCredential sends a request that sets or deletes one SCRAM credential.
func (a Admin) AlterCredential(req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	resp, err := Send[*kmsg.AlterUserSCRAMCredentialsResponse](a.Client, a.Node, req)
	if err != nil {
		return err
	}
	if len(resp.Results) != 1 {
		return ErrIncomplete
	}
	return BrokerError(resp.Results[0].ErrorCode, resp.Results[0].ErrorMessage)
}
