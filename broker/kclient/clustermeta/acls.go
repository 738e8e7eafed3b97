package clustermeta

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// These keep a request below the controller's limits on one change.
const (
	ACLsPerRequest    = 1000
	filtersPerRequest = 100
)

// ReadACLs returns the ACLs, and whether the cluster has an authorizer.
func ReadACLs(a kclient.Admin) (acls []metadata.ACL, enforced bool, err error) {
	resources, err := a.DescribeACLs()
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, false, nil
	}
	for _, r := range resources {
		pattern := metadata.ResourcePattern{Resource: r.ResourceType, Pattern: r.ResourcePatternType, Name: r.ResourceName}
		for _, e := range r.ACLs {
			acls = append(acls, metadata.ACL{ResourcePattern: pattern, Principal: e.Principal, Host: e.Host, Operation: e.Operation, Permission: e.PermissionType})
		}
	}
	return acls, true, err
}

// CreateACLs creates ACLs in order. It stops after the request in which one fails.
func CreateACLs(a kclient.Admin, acls []metadata.ACL) error {
	for batch := range slices.Chunk(acls, ACLsPerRequest) {
		req := &kmsg.CreateACLsRequest{}
		for _, e := range batch {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: e.Resource, ResourceName: e.Name, ResourcePatternType: e.Pattern,
				Principal: e.Principal, Host: e.Host, Operation: e.Operation, PermissionType: e.Permission,
			})
		}
		resp, err := kclient.Send[*kmsg.CreateACLsResponse](a.Client, a.Node, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			if err := kclient.BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
				return err
			}
		}
	}
	return nil
}

// DeleteACLs is the inverse of CreateACLs.
func DeleteACLs(a kclient.Admin, acls []metadata.ACL) error {
	for batch := range slices.Chunk(acls, filtersPerRequest) {
		req := &kmsg.DeleteACLsRequest{}
		for _, e := range batch {
			req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
				ResourceType: e.Resource, ResourceName: &e.Name, ResourcePatternType: e.Pattern,
				Principal: &e.Principal, Host: &e.Host, Operation: e.Operation, PermissionType: e.Permission,
			})
		}
		resp, err := kclient.Send[*kmsg.DeleteACLsResponse](a.Client, a.Node, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			if err := kclient.BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
				return err
			}
		}
	}
	return nil
}
