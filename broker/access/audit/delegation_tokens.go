package audit

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const tokenResource = "DELEGATION_TOKEN"

// The HMAC field of a request holds the token's id here; see package delegation.
func init() {
	registerDescriber(func(_ *kmsg.CreateDelegationTokenRequest, resp *kmsg.CreateDelegationTokenResponse, add addChangeFunc) {
		add(tokenResource, resp.TokenID, resp.ErrorCode, fmt.Sprintf("expires=%d owner=%s:%s", resp.ExpiryTimestamp, resp.PrincipalType, resp.PrincipalName))
	})
	registerDescriber(func(req *kmsg.RenewDelegationTokenRequest, resp *kmsg.RenewDelegationTokenResponse, add addChangeFunc) {
		add(tokenResource, string(req.HMAC), resp.ErrorCode, fmt.Sprint("expires=", resp.ExpiryTimestamp))
	})
	registerDescriber(func(req *kmsg.ExpireDelegationTokenRequest, resp *kmsg.ExpireDelegationTokenResponse, add addChangeFunc) {
		add(tokenResource, string(req.HMAC), resp.ErrorCode, fmt.Sprint("expires=", resp.ExpiryTimestamp))
	})
}
