package broker_test

// These tests have no connections, so a request names a token by its id. Package gate tests HMACs and logins.

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/simdisk"
)

func newTokenHost(t *testing.T, settings ...string) securedHost {
	return securedHost{newCoordinatorHost(t, simdisk.New(), append([]string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:root",
		"delegation.token.secret.key=key", "delegation.token.expiry.time.ms=10000", "delegation.token.max.lifetime.ms=15000",
	}, settings...)...)}
}

func tokenFor(owner string, renewers ...string) *kmsg.CreateDelegationTokenRequest {
	kind, name, _ := strings.Cut(owner, ":")
	req := &kmsg.CreateDelegationTokenRequest{Version: 3, OwnerPrincipalType: &kind, OwnerPrincipalName: &name}
	for _, r := range renewers {
		kind, name, _ := strings.Cut(r, ":")
		req.Renewers = append(req.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: kind, PrincipalName: name})
	}
	return req
}

func (h securedHost) createToken(user string, req kmsg.Request) string {
	h.tb.Helper()
	resp := h.as(user, req)
	h.want(resp)
	return resp.(*kmsg.CreateDelegationTokenResponse).TokenID
}

func renewToken(id string, millis int64) kmsg.Request {
	return &kmsg.RenewDelegationTokenRequest{Version: 2, HMAC: []byte(id), RenewTimeMillis: millis}
}

func expireToken(id string, millis int64) kmsg.Request {
	return &kmsg.ExpireDelegationTokenRequest{Version: 2, HMAC: []byte(id), ExpiryPeriodMillis: millis}
}

func TestTokensNeedAKeyAndALogin(t *testing.T) {
	keyless := newSecuredHost(t)
	h := newTokenHost(t)
	for _, req := range []kmsg.Request{tokenFor(""), renewToken("", 1), expireToken("", 1), &kmsg.DescribeDelegationTokenRequest{Version: 3}} {
		h.want(keyless.as("alice", req), kerr.DelegationTokenAuthDisabled)
		h.want(h.call(req), kerr.DelegationTokenRequestNotAllowed)
	}
}

func TestTokenPrincipalsAreValidated(t *testing.T) {
	h := newTokenHost(t)
	h.want(h.as("root", tokenFor("Node:internal")), kerr.InvalidPrincipalType)
	h.want(h.as("root", tokenFor("", "Group:a")), kerr.InvalidPrincipalType)
	h.want(h.as("root", tokenFor("", slices.Repeat([]string{"User:a"}, 17)...)), kerr.InvalidRequest)
	h.want(h.as("root", tokenFor("User:"+strings.Repeat("a", 2048))), kerr.InvalidRequest)
}

func TestTokenLifetime(t *testing.T) {
	h := newTokenHost(t, "delegation.token.expiry.check.interval.ms=60000")
	id := h.createToken("alice", tokenFor(""))
	wantLife := func(what string, millis int64) {
		t.Helper()
		const precision = 10 // each request takes a simulated millisecond
		if token, _ := h.node.Image().DelegationToken(id); int64(token.Expires-token.Issued)/precision != millis/precision {
			t.Fatalf("%s: got %v, want a life of %d ms", what, token, millis)
		}
	}
	wantLife("new", 10_000)
	h.advance(2 * time.Second)
	h.want(h.as("alice", renewToken(id, math.MaxInt64)))
	wantLife("renewed for too long", 12_000)
	h.want(h.as("alice", renewToken(id, 1000)))
	wantLife("renewed briefly", 3000)
	h.want(h.as("alice", expireToken(id, math.MaxInt64)))
	wantLife("with the latest expiry", 15_000)
	h.advance(10 * time.Second)
	h.want(h.as("alice", renewToken(id, -1)))
	wantLife("renewed near its end", 15_000)
	h.advance(4 * time.Second)
	h.want(h.as("alice", renewToken(id, -1)), kerr.DelegationTokenExpired)
	h.want(h.as("alice", expireToken(id, 1000)), kerr.DelegationTokenExpired)
	h.advance(time.Minute)
	h.want(h.as("alice", renewToken(id, -1)), kerr.DelegationTokenNotFound)
}

func TestTokenPermissions(t *testing.T) {
	h := newTokenHost(t)
	h.allow("scheduler create-tokens user User:alice", "auditor describe-tokens user User:alice")
	h.want(h.as("scheduler", tokenFor("User:bob")), kerr.DelegationTokenAuthorizationFailed)
	id := h.createToken("scheduler", tokenFor("User:alice", "User:yarn"))
	h.createToken("bob", tokenFor(""))
	h.allow("viewer describe delegation-token " + id)

	type owners = []kmsg.DescribeDelegationTokenRequestOwner
	listed := func(user string, filter owners) (names []string) {
		resp := h.as(user, &kmsg.DescribeDelegationTokenRequest{Version: 3, Owners: filter})
		for _, token := range resp.(*kmsg.DescribeDelegationTokenResponse).TokenDetails {
			names = append(names, token.PrincipalName)
		}
		return slices.Sorted(slices.Values(names))
	}
	for _, user := range []string{"alice", "scheduler", "yarn", "auditor", "viewer"} {
		wantStrings(t, listed(user, nil), "alice")
	}
	wantStrings(t, listed("stranger", nil))
	wantStrings(t, listed("root", nil), "alice", "bob")
	wantStrings(t, listed("root", owners{}))
	wantStrings(t, listed("root", owners{{PrincipalType: "User", PrincipalName: "yarn"}}), "alice")

	for _, user := range []string{"scheduler", "root"} {
		h.want(h.as(user, renewToken(id, -1)), kerr.DelegationTokenOwnerMismatch)
		h.want(h.as(user, expireToken(id, -1)), kerr.DelegationTokenOwnerMismatch)
	}
	h.want(h.as("yarn", renewToken(id, -1)))
	h.want(h.as("yarn", expireToken(id, -1)))
	wantStrings(t, listed("root", nil), "bob")
}
