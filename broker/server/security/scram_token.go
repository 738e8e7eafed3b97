package security

// This file verifies SCRAM logins with a delegation token (KIP-48). The user name is the token's id, and the password is its
// HMAC in base64. The token is looked up only once the client has proved that it knows the HMAC, so the exchange does not
// reveal which tokens exist.

import (
	"crypto/sha3"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

// TokenStore is the cluster's delegation tokens. It is used concurrently.
type TokenStore interface {
	// HMAC returns the secret that a token with this id has or would have.
	HMAC(id string) []byte
	// Login returns what a token grants now, or an error if it has expired.
	Login(id string) (gate.Login, error)
}

// asksForToken reports whether a client-first message has the extension tokenauth=true.
func asksForToken(clientFirst string) bool {
	const fixedFields = 4 // channel binding, authorization id, user name and nonce
	fields := strings.Split(clientFirst, ",")
	return slices.ContainsFunc(fields[min(fixedFields, len(fields)):], func(f string) bool { return strings.EqualFold(f, "tokenauth=true") })
}

// tokenUser returns the credential of a token id. If tokens are disabled, no password matches it.
func (v *scramVerifier) tokenUser(id string) (u scramUser, err error) {
	c := SCRAMCredential{Salt: sha3.SumSHAKE256([]byte(id), scramSaltBytes), Iterations: scramIterations}
	if v.tokens != nil {
		c, err = v.derive(base64.StdEncoding.EncodeToString(v.tokens.HMAC(id)), c.Salt, c.Iterations)
	}
	return scramUser{name: id, credentials: []SCRAMCredential{c}}, err
}

// tokenIdentity returns the identity of a token's owner, if the client has proved that it knows the HMAC.
func (v *scramVerifier) tokenIdentity(id, authorizationID string, proved bool) (Identity, error) {
	switch {
	case v.tokens == nil:
		return Identity{}, errors.New("a login with a delegation token needs delegation.token.secret.key on this node")
	case !proved, authorizationID != "" && authorizationID != id:
		return Identity{}, ErrCredentials
	case v.caughtUp != nil && !v.caughtUp():
		return Identity{}, gate.ErrStarting
	}
	login, err := v.tokens.Login(id)
	if err != nil {
		return Identity{}, err
	}
	identity, err := newIdentity(strings.TrimPrefix(login.Principal, "User:"), "")
	identity.Expires = time.Now().Add(login.Lifetime)
	identity.token = &usedToken{v.tokens, id}
	return identity, err
}

// usedToken is the delegation token with which an Identity has logged in.
type usedToken struct {
	store TokenStore
	id    string
}

// TokenCheck returns nil unless the login used a delegation token. The function fails once that token has expired, which
// its owner can bring about before id.Expires.
func (id Identity) TokenCheck() func() error {
	if id.token == nil {
		return nil
	}
	return func() error {
		_, err := id.token.store.Login(id.token.id)
		return err
	}
}
