package apiauth

// Users need no permission for their own delegation tokens. The controller decides who may renew and expire one.

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	registerRule(createToken)
	registerRule(describeTokens)
}

func createToken(c *requestCheck, req *kmsg.CreateDelegationTokenRequest) {
	owner := delegation.Owner(req, c.principal)
	if c.principal == wire.Anonymous || owner == string(c.principal) { // the handler rejects an anonymous client
		return
	}
	if c.authorize(kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, owner) != nil {
		c.respond(delegation.ErrorResponse(req, c.principal, wire.ErrTokenAuthorization))
	}
}

func describeTokens(c *requestCheck, _ *kmsg.DescribeDelegationTokenRequest) {
	user := strings.TrimPrefix(string(c.principal), "User:") // every principal of a token has this type
	isUser := func(r kmsg.DescribeDelegationTokenResponseTokenDetailRenewer) bool { return r.PrincipalName == user }
	editResponse(c, func(resp *kmsg.DescribeDelegationTokenResponse, access *authorizer.Access) {
		resp.TokenDetails = slices.DeleteFunc(resp.TokenDetails, func(t kmsg.DescribeDelegationTokenResponseTokenDetail) bool {
			namesUser := t.PrincipalName == user || t.TokenRequesterPrincipalName == user || slices.ContainsFunc(t.Renewers, isUser)
			return !namesUser &&
				!access.Allows(kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, "User:"+t.PrincipalName) &&
				!access.Allows(describe, kmsg.ACLResourceTypeDelegationToken, t.TokenID)
		})
	})
}
