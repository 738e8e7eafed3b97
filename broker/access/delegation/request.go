package delegation

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// IsRequest reports whether a request creates, renews, expires or describes tokens.
func IsRequest(req kmsg.Request) bool {
	key := kmsg.Key(req.Key())
	return key >= kmsg.CreateDelegationToken && key <= kmsg.DescribeDelegationToken
}

// CheckRequest returns the error, if any, with which a node rejects a token request without looking at any token.
func CheckRequest(req kmsg.Request, requester wire.Principal, cfg metadata.BrokerConfig) error {
	if !IsUser(string(requester)) {
		return wire.ErrTokenRequestNotAllowed
	}
	if create, ok := req.(*kmsg.CreateDelegationTokenRequest); ok {
		for _, renewer := range create.Renewers {
			if renewer.PrincipalType != "User" {
				return wire.ErrInvalidPrincipalType
			}
		}
	}
	switch {
	case cfg.Text(KeyConfig) == "":
		return wire.ErrTokensDisabled
	}
	return nil
}

// IsUser reports whether a principal has the type User. wire.Anonymous has none.
func IsUser(principal string) bool { return strings.HasPrefix(principal, "User:") }

// Owner returns the principal for which a token is requested. It defaults to the requester.
func Owner(req *kmsg.CreateDelegationTokenRequest, requester wire.Principal) string {
	switch {
	case req.OwnerPrincipalName == nil || *req.OwnerPrincipalName == "":
		return requester.String()
	case req.OwnerPrincipalType == nil:
		return ":" + *req.OwnerPrincipalName
	}
	return *req.OwnerPrincipalType + ":" + *req.OwnerPrincipalName
}

// ErrorResponse is wire.ErrorResponse, with the principals that even a failed creation reports.
func ErrorResponse(req kmsg.Request, requester wire.Principal, err error) kmsg.Response {
	resp := wire.ErrorResponse(req, err)
	if create, ok := req.(*kmsg.CreateDelegationTokenRequest); ok {
		r := resp.(*kmsg.CreateDelegationTokenResponse)
		r.TokenRequesterPrincipalType, r.TokenRequesterPrincipalName, _ = strings.Cut(requester.String(), ":")
		r.PrincipalType, r.PrincipalName = r.TokenRequesterPrincipalType, r.TokenRequesterPrincipalName
		if create.OwnerPrincipalType != nil && Owner(create, requester) != requester.String() {
			r.PrincipalType, r.PrincipalName = *create.OwnerPrincipalType, *create.OwnerPrincipalName
		}
	}
	return resp
}
