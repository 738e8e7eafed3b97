// Package delegation has the rules of delegation tokens (KIP-48, KIP-373) that connections, brokers and the controller
// share.
//
// A token has a public id, and a secret that Kafka's protocol calls its HMAC. Only a client's connection handles the HMAC:
// it replaces the one in a request by the token's id, and adds those of a response. So no HMAC enters the event loop, the
// metadata log, a recording, or a message between nodes.
package delegation

import (
	"crypto/hmac"
	"crypto/sha512"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// KeyConfig is the setting that holds the Key. The core may depend only on whether it is empty.
const KeyConfig = "delegation.token.secret.key"

// Key signs tokens. The empty key signs and accepts none.
type Key string

// macBytes leaves room for an id of 22 characters in the 64 bytes of Kafka's HMAC.
const macBytes = sha512.Size - 22

// HMAC returns a token's secret: the truncated HMAC-SHA512 of its id, followed by the id. Kafka's lacks the id. With it, a
// broker can tell which token a request means even if its metadata does not have that token yet.
func (k Key) HMAC(id string) []byte {
	if k == "" {
		return nil
	}
	mac := hmac.New(sha512.New, []byte(k))
	mac.Write([]byte(id))
	return append(mac.Sum(nil)[:macBytes], id...)
}

// idOf returns the id in a token's secret, or nil unless k has signed it.
func (k Key) idOf(secret []byte) []byte {
	if len(secret) != sha512.Size || !hmac.Equal(secret, k.HMAC(string(secret[macBytes:]))) {
		return nil
	}
	return secret[macBytes:]
}

// Verify replaces the HMAC in a client's request by the token's id, or by nil if the HMAC is invalid.
func (k Key) Verify(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.RenewDelegationTokenRequest:
		req.HMAC = k.idOf(req.HMAC)
	case *kmsg.ExpireDelegationTokenRequest:
		req.HMAC = k.idOf(req.HMAC)
	}
}

// Sign adds the HMAC of each token in a response to a client.
func (k Key) Sign(resp wire.Body) {
	switch resp := resp.(type) {
	case *kmsg.CreateDelegationTokenResponse:
		if resp.ErrorCode == wire.CodeNone {
			resp.HMAC = k.HMAC(resp.TokenID)
		}
	case *kmsg.DescribeDelegationTokenResponse:
		for i := range resp.TokenDetails {
			t := &resp.TokenDetails[i]
			t.HMAC = k.HMAC(t.TokenID)
		}
	}
}
