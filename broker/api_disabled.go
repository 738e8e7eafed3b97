package broker

// pawl has no delegation tokens, share groups or streams groups. It responds to their
// APIs like a Kafka broker on which they are disabled, which is one without
// delegation.token.secret.key and with share.version and streams.version at 0. Clients
// thus report the missing feature, and those that infer the broker's release from its
// set of APIs recognize it.

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register := func(h func(*Node, *Request), keys ...kmsg.Key) {
		for _, key := range keys {
			handlers.Register(key, h)
		}
	}
	register(rejectTokenRequest, kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken, kmsg.DescribeDelegationToken)
	register(unimplementedHandler(wire.ErrUnsupportedVersion, "streams groups; use group.protocol=classic"), kmsg.StreamsGroupHeartbeat,
		kmsg.StreamsGroupDescribe, kmsg.StreamsGroupTopologyDescriptionUpdate)
}

func unimplementedHandler(cause error, feature string) func(*Node, *Request) {
	err := fmt.Errorf("%w: pawl does not implement %s", cause, feature)
	return func(n *Node, r *Request) { n.reply(r.Caller, wire.ErrorResponse(r.Body, err)) }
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
