package broker

// pawl has no delegation tokens. It responds to their APIs like a Kafka broker without
// delegation.token.secret.key. Clients thus report the missing feature, and those that infer
// the broker's release from its set of APIs recognize it.

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	for _, key := range []kmsg.Key{kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken, kmsg.DescribeDelegationToken} {
		handlers.Register(key, rejectTokenRequest)
	}
}

func rejectTokenRequest(n *Node, r *Request) {
	err := wire.ErrTokensDisabled
	if r.Principal == wire.Anonymous {
		err = wire.ErrTokenRequestNotAllowed
	}
	resp := wire.ErrorResponse(r.Body, err)
	if req, ok := r.Body.(*kmsg.CreateDelegationTokenRequest); ok {
		setTokenPrincipals(resp.(*kmsg.CreateDelegationTokenResponse), req, r.Principal)
	}
	n.reply(r.Caller, resp)
}

// setTokenPrincipals fills in the requester and the owner, which defaults to the requester.
func setTokenPrincipals(resp *kmsg.CreateDelegationTokenResponse, req *kmsg.CreateDelegationTokenRequest, requester wire.Principal) {
	kind, name, _ := strings.Cut(requester.String(), ":")
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = kind, name
	if req.OwnerPrincipalType != nil && req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
		kind, name = *req.OwnerPrincipalType, *req.OwnerPrincipalName
	}
	resp.PrincipalType, resp.PrincipalName = kind, name
}
