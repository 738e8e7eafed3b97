package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { handleView((*View).DescribeACLs) }

var errNoAuthorizer = fmt.Errorf("%w: no authorizer is configured", metadata.ErrSecurityDisabled)

// DescribeACLs lists the ACLs that match a filter, grouped by resource pattern.
func (v *View) DescribeACLs(req *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	filter := authorizer.Filter{
		ResourceType: req.ResourceType, ResourceName: req.ResourceName, ResourcePatternType: req.ResourcePatternType,
		Principal: req.Principal, Host: req.Host, Operation: req.Operation, PermissionType: req.PermissionType,
	}
	if !authorizer.New(v.Config).Enabled() {
		resp.ErrorCode, resp.ErrorMessage = wire.Code(errNoAuthorizer), wire.Message(errNoAuthorizer)
		return resp
	}
	if filter.Validate() != nil {
		return resp // as in Kafka, a filter with an unknown value matches nothing
	}
	// The ACLs are sorted by resource pattern, so those of one pattern are adjacent.
	var last metadata.ResourcePattern
	for acl := range v.Image.ACLs().All() {
		if !filter.Matches(acl) {
			continue
		}
		if acl.ResourcePattern != last {
			last = acl.ResourcePattern
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType:        acl.Resource,
				ResourceName:        acl.Name,
				ResourcePatternType: acl.Pattern,
			})
		}
		r := &resp.Resources[len(resp.Resources)-1]
		r.ACLs = append(r.ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal:      acl.Principal,
			Host:           acl.Host,
			Operation:      acl.Operation,
			PermissionType: acl.Permission,
		})
		if linkwire.HasOwned(&req.UnknownTags) {
			v.markOwned(&r.ACLs[len(r.ACLs)-1].UnknownTags, &metadata.ACLChange{ACL: *acl})
		}
	}
	return resp
}
