package security

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
)

// tokenAlgorithms excludes "none" and the symmetric ones.
var tokenAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// tokenVerifier is the server side of OAUTHBEARER.
//
// Source: RFC 7628, KIP-255, KIP-768.
type tokenVerifier struct {
	keys       *keySet       // the identity provider's signing keys
	expected   jwt.Expected  // the required issuer and audiences
	skew       time.Duration // the tolerated difference between clocks
	userClaim  string        // the claim that holds the user name
	forClients bool          // see Listener
}

func newTokenVerifier(s settings, options Properties, forClients bool, log *slog.Logger) (*tokenVerifier, error) {
	const prefix = "sasl.oauthbearer."
	keys, err := newKeySet(s, options, log)
	if err != nil {
		return nil, err
	}
	for _, claim := range []string{"audience", "issuer"} {
		key := prefix + "expected." + claim
		allowKey := prefix + "allow.unverified." + claim
		if len(s.getList(key)) == 0 && !strings.EqualFold(s.get(allowKey), "true") {
			return nil, s.errorf(key, "required for OAUTHBEARER, unless %s=true", allowKey)
		}
	}
	return &tokenVerifier{
		keys:       keys,
		forClients: forClients,
		skew:       time.Duration(s.getInt(prefix+"clock.skew.seconds")) * time.Second,
		userClaim:  s.get(prefix + "sub.claim.name"),
		expected:   jwt.Expected{Issuer: s.get(prefix + "expected.issuer"), AnyAudience: s.getList(prefix + "expected.audience")},
	}, nil
}

// verify checks a token's signature, times, issuer and audience, and returns the identity of its user.
// authorizationID must be empty or name that user.
func (v *tokenVerifier) verify(text, authorizationID string) (Identity, error) {
	token, err := jwt.ParseSigned(text, tokenAlgorithms)
	if err != nil {
		return Identity{}, errors.New("the token is not a JWT with a public-key signature")
	}
	var claims jwt.Claims
	var allClaims map[string]any
	header := token.Headers[0]
	keys, err := v.keys.find(header.KeyID)
	if err != nil {
		return Identity{}, err
	}
	if v.forClients {
		handshakes.Acquire()
		defer handshakes.Release()
	}
	verified := false
	for _, key := range keys {
		if key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}
		// Claims verifies the signature. If that succeeds, it also fills in claims and allClaims.
		if err := token.Claims(key.Key, &claims, &allClaims); err == nil {
			verified = true
			break
		}
	}
	if !verified {
		return Identity{}, errors.New("no key of the key set verifies the token")
	}

	// The signature is valid, so from here on errors may name the user (failedLogin).
	user, _ := allClaims[v.userClaim].(string)
	if claims.Expiry == nil {
		return Identity{}, failedLogin(user, user != "", errors.New("the token has no expiry"))
	}
	if err := claims.ValidateWithLeeway(v.expected, v.skew); err != nil {
		return Identity{}, failedLogin(user, user != "", err)
	}
	id, err := newIdentity(user, authorizationID)
	if err != nil {
		return Identity{}, fmt.Errorf("claim %s: %w", v.userClaim, err)
	}
	// The session ends when the token expires. A token that was accepted only thanks to the tolerated skew
	// lasts until that has passed too.
	id.Expires = claims.Expiry.Time()
	if time.Now().After(id.Expires) {
		id.Expires = id.Expires.Add(v.skew)
	}
	return id, nil
}

var (
	// bearerMessage matches the client's initial response (RFC 7628, section 3.1). Group 1 is the optional
	// authorization id, whose escapes saslNameUnescaper resolves, and group 2 is the token.
	bearerMessage     = regexp.MustCompile(`^[ny],(?:a=([^,]*))?,\x01(?:[^\x01]+\x01)*?auth=(?i:bearer) +([^\x01]+)\x01(?:[^\x01]+\x01)*\x01$`)
	saslNameUnescaper = strings.NewReplacer("=2C", ",", "=3D", "=")
)

// begin returns an exchange of a single message. It fails at once for an invalid token, without the error
// challenge of RFC 7628, so that every client reports SASL_AUTHENTICATION_FAILED.
func (v *tokenVerifier) begin() Exchange {
	return func(message []byte) ([]byte, Identity, error) {
		m := bearerMessage.FindSubmatch(message)
		if m == nil {
			return nil, Identity{}, errors.New("malformed message")
		}
		authorizationID := saslNameUnescaper.Replace(string(m[1]))
		token := string(m[2])
		id, err := v.verify(token, authorizationID)
		return nil, id, err
	}
}
