package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles CreateAcls and DeleteAcls.

func init() {
	handle((*Controller).createACLs)
	handle((*Controller).deleteACLs)
}

// Limits on the work of one DeleteAcls request, whose filters may overlap.
const (
	maxACLComparisons = 20_000_000
	maxMatchBytes     = 16 << 20
	bytesPerMatch     = 128 // estimated response size of a matching ACL, excluding its strings
)

// requireOperationsLevel returns an error if the cluster cannot store security records yet.
func requireOperationsLevel(m metadata.Image) error {
	if m.FeatureLevel() < metadata.LevelOperations {
		return fmt.Errorf("%w: ACLs, SCRAM credentials and quotas need %s %d; run pawl cluster upgrade",
			wire.ErrUnsupportedVersion, metadata.FeatureName, metadata.LevelOperations)
	}
	return nil
}

func (c *Controller) checkACLSupport(m metadata.Image) error {
	if !authorizer.New(c.cfg.Broker).Enabled() {
		return errNoAuthorizer
	}
	return requireOperationsLevel(m)
}

// atomically returns a result with all records in one batch, or fails the request if they do not fit.
func (c *Controller) atomically(m metadata.Image, req kmsg.Request, resp kmsg.Response, records []metadata.Record) Result {
	if err := c.draft(m).add(records...); err != nil {
		return Result{Response: wire.ErrorResponse(req, err)}
	}
	return Result{Records: records, Response: resp}
}

// createACLs adds the valid ACLs of a request. One that exists is no error.
func (c *Controller) createACLs(m metadata.Image, req *kmsg.CreateACLsRequest) Result {
	if err := c.checkACLSupport(m); err != nil {
		return Result{Response: wire.ErrorResponse(req, err)}
	}
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	var records []metadata.Record
	for _, e := range req.Creations {
		acl := metadata.ACL{
			ResourcePattern: metadata.ResourcePattern{Resource: e.ResourceType, Pattern: e.ResourcePatternType, Name: e.ResourceName},
			Principal:       e.Principal, Host: e.Host, Operation: e.Operation, Permission: e.PermissionType,
		}
		err := authorizer.Validate(acl)
		if err == nil && !m.ACLs().Contains(acl) {
			records = append(records, &metadata.ACLChange{ACL: acl})
		}
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: wire.Code(err), ErrorMessage: wire.Message(err)})
	}
	return c.atomically(m, req, resp, records)
}

// deleteACLs removes the ACLs that match any filter, and lists each under every filter that it matches.
func (c *Controller) deleteACLs(m metadata.Image, req *kmsg.DeleteACLsRequest) Result {
	err := c.checkACLSupport(m)
	// Every filter is compared with every ACL, so bound the product of their numbers.
	if n := m.ACLs().Len(); err == nil && n > 0 && len(req.Filters) > maxACLComparisons/n {
		err = fmt.Errorf("%w: %d filters; with %d ACLs the limit per request is %d", metadata.ErrInvalidRequest, len(req.Filters), n, maxACLComparisons/n)
	}
	if err != nil {
		return Result{Response: wire.ErrorResponse(req, err)}
	}
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	for i := range req.Filters {
		err := (*authorizer.Filter)(&req.Filters[i]).Validate()
		resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = wire.Code(err), wire.Message(err)
	}
	var records []metadata.Record
	matchBytes := 0
	for a := range m.ACLs().All() {
		before := matchBytes
		for i := range req.Filters {
			if r := &resp.Results[i]; r.ErrorCode == wire.CodeNone && (*authorizer.Filter)(&req.Filters[i]).Matches(a) {
				matchBytes += bytesPerMatch + len(a.Name) + len(a.Principal) + len(a.Host)
				r.MatchingACLs = append(r.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
					ResourceType: a.Resource, ResourceName: a.Name, ResourcePatternType: a.Pattern,
					Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
				})
			}
		}
		if matchBytes > before { // at least one filter matched
			records = append(records, &metadata.ACLChange{ACL: *a, Remove: true})
		}
		if len(records) > c.cfg.MaxRecords || matchBytes > maxMatchBytes {
			err := fmt.Errorf("%w: the filters match too many ACLs; delete at most %d per request", metadata.ErrInvalidRequest, c.cfg.MaxRecords)
			return Result{Response: wire.ErrorResponse(req, err)}
		}
	}
	return c.atomically(m, req, resp, records)
}
