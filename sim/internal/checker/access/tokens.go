package access

// This file checks delegation tokens: who creates, changes and sees them, and how long their logins are served.

import (
	"crypto/hmac"
	"crypto/sha512"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/access/gate"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

const (
	checkTokenRights = "delegation tokens obey their owners"
	checkTokenExpiry = "delegation tokens expire"
)

// MaxTokenMillis is the value that delegation.token.max.lifetime.ms must have.
const MaxTokenMillis = 2000

// issuedToken is a token whose creation was acknowledged.
type issuedToken struct {
	holders    []string // the owner and the renewers
	maxExpires int64
	revoked    bool // its removal was acknowledged
}

// verifyToken is verifyCredential for a token. Tenants present only the HMACs that they were given.
func (c *Checker) verifyToken(m *cluster.Machine, id, secret string) (gate.Login, error) {
	mac := hmac.New(sha512.New, []byte(cluster.TokenKey))
	mac.Write([]byte(id))
	if secret != string(mac.Sum(nil)[:sha512.Size-len(id)])+id {
		c.Check.Violate(checkTokenRights, "token %s was issued with a wrong HMAC", id)
	}
	return tokenLogin(m, id)
}

func tokenLogin(m *cluster.Machine, id string) (gate.Login, error) {
	t, ok := m.Node.Image().DelegationToken(id)
	if !ok {
		return gate.Login{}, errors.New("unknown token")
	}
	return gate.TokenLogin(t.Owner, int64(t.Expires-m.Wall()))
}

// checkTokenSession verifies a request on a connection that has logged in with a token.
func (c *Checker) checkTokenSession(m *cluster.Machine, req *broker.Request, id string) {
	t, exists := m.Node.Image().DelegationToken(id)
	switch api := kmsg.Key(req.Body.Key()); {
	case !exists || t.Expires < m.Wall():
		c.Check.Violate(checkTokenExpiry, "%s admits %s with the expired token %s", m.Name, api.Name(), id)
	case api >= kmsg.CreateDelegationToken && api <= kmsg.DescribeDelegationToken:
		c.Check.Violate(checkTokenRights, "%s admits %s after a login with token %s", m.Name, api.Name(), id)
	default:
		c.Count("access: request with a token")
	}
}

// changedToken returns the id of the token that a request renews or expires, which its connection has put in place of the HMAC.
func changedToken(req kmsg.Request) string {
	switch req := req.(type) {
	case *kmsg.RenewDelegationTokenRequest:
		return string(req.HMAC)
	case *kmsg.ExpireDelegationTokenRequest:
		return string(req.HMAC)
	}
	return ""
}

// checkTokenResponse checks a successful response of a token API, and ignores any other.
func (c *Checker) checkTokenResponse(m *cluster.Machine, request *tenantRequest, body kmsg.Response) {
	switch resp := body.(type) {
	case *kmsg.CreateDelegationTokenResponse:
		if resp.ErrorCode == 0 {
			c.checkTokenCreated(m, request, resp)
		}
	case *kmsg.RenewDelegationTokenResponse:
		if resp.ErrorCode == 0 {
			c.checkTokenChanged(m, request, resp.ExpiryTimestamp)
		}
	case *kmsg.ExpireDelegationTokenResponse:
		if resp.ErrorCode == 0 {
			c.checkTokenChanged(m, request, resp.ExpiryTimestamp)
		}
	case *kmsg.DescribeDelegationTokenResponse:
		if resp.ErrorCode == 0 {
			c.checkListedTokens(m, request, resp)
		}
	}
}

func (c *Checker) checkTokenCreated(m *cluster.Machine, request *tenantRequest, resp *kmsg.CreateDelegationTokenResponse) {
	owner := "User:" + resp.PrincipalName
	if owner != string(request.Principal) && !request.policy.allows(kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, owner) {
		c.Check.Violate(checkTokenRights, "%s gives %s a token of %s", m.Name, request.Principal, owner)
	}
	if lifetime := max(resp.ExpiryTimestamp, resp.MaxTimestamp) - resp.IssueTimestamp; lifetime > MaxTokenMillis {
		c.Check.Violate(checkTokenExpiry, "%s issues a token for %d ms", m.Name, lifetime)
	}
	renewer := "User:" + request.Body.(*kmsg.CreateDelegationTokenRequest).Renewers[0].PrincipalName
	c.tokens[resp.TokenID] = issuedToken{holders: []string{owner, renewer}, maxExpires: resp.MaxTimestamp}
	c.Count("access: allowed CreateDelegationToken")
}

func (c *Checker) checkTokenChanged(m *cluster.Machine, request *tenantRequest, expires int64) {
	id, t := changedToken(request.Body), request.token
	expire, isExpire := request.Body.(*kmsg.ExpireDelegationTokenRequest)
	switch {
	case !slices.Contains(t.holders, string(request.Principal)):
		c.Check.Violate(checkTokenRights, "%s lets %s change a token of %v", m.Name, request.Principal, t.holders)
	case t.revoked && !c.LivenessWaived():
		c.Check.Violate(checkTokenExpiry, "%s changes token %s after its removal", m.Name, id)
	case isExpire && expire.ExpiryPeriodMillis < 0:
		t.revoked = true
		c.tokens[id] = t
	case expires > t.maxExpires:
		c.Check.Violate(checkTokenExpiry, "%s extends token %s %d ms beyond its lifetime", m.Name, id, expires-t.maxExpires)
	}
	c.Count("access: allowed " + kmsg.NameForKey(request.Body.Key()))
}

// checkListedTokens checks that a response has exactly the tokens that the client may see.
func (c *Checker) checkListedTokens(m *cluster.Machine, request *tenantRequest, resp *kmsg.DescribeDelegationTokenResponse) {
	for t := range request.tokens {
		listed := slices.ContainsFunc(resp.TokenDetails, func(d kmsg.DescribeDelegationTokenResponseTokenDetail) bool { return d.TokenID == t.ID })
		visible := slices.Contains(append([]string{t.Owner, t.Requester}, t.Renewers...), string(request.Principal)) ||
			request.policy.allows(kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, t.Owner) ||
			request.policy.allows(opDescribe, kmsg.ACLResourceTypeDelegationToken, t.ID)
		if listed != visible {
			c.Check.Violate(checkTokenRights, "%s lists %v to %s: %t", m.Name, t, request.Principal, listed)
		}
	}
	c.Count("access: allowed DescribeDelegationToken")
}
