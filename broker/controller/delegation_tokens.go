package controller

// This file creates, renews and expires delegation tokens. The client's connection has replaced the HMAC of a
// request by the token's id, and will add the HMACs to the response; see package delegation.

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func init() {
	handleWithRand((*Controller).createToken)
	handle((*Controller).renewToken)
	handle((*Controller).expireToken)
}

// Any user may create tokens, and a creation and a sweep each visit all of them.
const (
	maxTokens             = 10_000
	maxTokensPerRequester = maxTokens / 2
	maxRenewers           = 16
	maxTokenBytes         = 2048 // of its record, which is mostly principals
)

func (c *Controller) tokenError(req kmsg.Request, err error) Result {
	return Result{Response: delegation.ErrorResponse(req, c.Context.Principal, err)}
}

// after returns the time that is millis from now. It saturates.
func (c *Controller) after(millis int64) record.Timestamp {
	return c.Wall + min(record.Timestamp(millis), math.MaxInt64-max(c.Wall, 0))
}

// tokenDeadline returns the end of the period in a setting, or of a requested one that is positive and shorter.
func (c *Controller) tokenDeadline(setting string, requestedMillis int64) record.Timestamp {
	millis := c.cfg.Broker.Int(setting)
	if requestedMillis > 0 {
		millis = min(millis, requestedMillis)
	}
	return c.after(millis)
}

func (c *Controller) createToken(image metadata.Image, req *kmsg.CreateDelegationTokenRequest, rng *rand.Rand) Result {
	if err := delegation.CheckRequest(req, c.Context.Principal, c.cfg.Broker); err != nil {
		return c.tokenError(req, err)
	}
	t, err := c.newToken(c.newDraft(image).newTopicID(rng).String(), req) // both kinds of id are Kafka's random UUIDs
	if err != nil {
		return c.tokenError(req, err)
	}
	removals, err := c.makeRoomForToken(image, t.Requester)
	if err != nil {
		return c.tokenError(req, err)
	}
	resp := &kmsg.CreateDelegationTokenResponse{
		Version: req.Version, TokenID: t.ID,
		IssueTimestamp: int64(t.Issued), ExpiryTimestamp: int64(t.Expires), MaxTimestamp: int64(t.MaxExpires),
	}
	resp.PrincipalType, resp.PrincipalName, _ = strings.Cut(t.Owner, ":")
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	return Result{Records: append(removals, t), Response: resp}
}

func (c *Controller) newToken(id string, req *kmsg.CreateDelegationTokenRequest) (*metadata.DelegationToken, error) {
	t := &metadata.DelegationToken{
		ID: id, Owner: delegation.Owner(req, c.Context.Principal), Requester: string(c.Context.Principal),
		Issued: c.Wall, MaxExpires: c.tokenDeadline("delegation.token.max.lifetime.ms", req.MaxLifetimeMillis),
	}
	t.Expires = min(t.MaxExpires, c.tokenDeadline("delegation.token.expiry.time.ms", 0))
	for _, r := range req.Renewers {
		t.Renewers = append(t.Renewers, r.PrincipalType+":"+r.PrincipalName)
	}
	switch {
	case !delegation.IsUser(t.Owner):
		return nil, wire.ErrInvalidPrincipalType
	case len(t.Renewers) > maxRenewers || len(metadata.Encode([]metadata.Record{t})) > maxTokenBytes:
		return nil, metadata.ErrInvalidRequest
	}
	return t, nil
}

// makeRoomForToken applies the limits on the number of tokens. In a full cluster, it returns the removal of an expired one.
func (c *Controller) makeRoomForToken(image metadata.Image, requester string) ([]metadata.Record, error) {
	var total, ofRequester int
	var expired *metadata.DelegationToken
	for t := range image.DelegationTokens() {
		total++
		if t.Expires < c.Wall {
			expired = t
		} else if t.Requester == requester {
			ofRequester++
		}
	}
	switch {
	case ofRequester >= maxTokensPerRequester, total >= maxTokens && expired == nil:
		return nil, metadata.ErrPolicyViolation
	case total >= maxTokens:
		return []metadata.Record{&metadata.DelegationToken{ID: expired.ID, Remove: true}}, nil
	}
	return nil, nil
}

// tokenToChange returns a copy of the token that a request renews or expires.
func (c *Controller) tokenToChange(image metadata.Image, req kmsg.Request, id []byte) (*metadata.DelegationToken, error) {
	if err := delegation.CheckRequest(req, c.Context.Principal, c.cfg.Broker); err != nil {
		return nil, err
	}
	t, ok := image.DelegationToken(string(id))
	if !ok {
		return nil, wire.ErrTokenNotFound
	}
	return new(*t), nil
}

// mayRenew reports whether the client may renew and expire a token. As in Kafka, having requested it does not suffice.
func (c *Controller) mayRenew(t *metadata.DelegationToken) bool {
	client := string(c.Context.Principal)
	return client == t.Owner || slices.Contains(t.Renewers, client)
}

func (c *Controller) renewToken(image metadata.Image, req *kmsg.RenewDelegationTokenRequest) Result {
	t, err := c.tokenToChange(image, req, req.HMAC)
	switch {
	case err != nil:
		return c.tokenError(req, err)
	case t.Expires < c.Wall:
		return c.tokenError(req, wire.ErrTokenExpired)
	case !c.mayRenew(t):
		return c.tokenError(req, wire.ErrTokenOwnerMismatch)
	}
	t.Expires = min(t.MaxExpires, c.tokenDeadline("delegation.token.expiry.time.ms", req.RenewTimeMillis))
	resp := &kmsg.RenewDelegationTokenResponse{Version: req.Version, ExpiryTimestamp: int64(t.Expires)}
	return Result{Records: []metadata.Record{t}, Response: resp}
}

// expireToken sets the time that a token has left. A negative period removes it.
func (c *Controller) expireToken(image metadata.Image, req *kmsg.ExpireDelegationTokenRequest) Result {
	t, err := c.tokenToChange(image, req, req.HMAC)
	switch {
	case err != nil:
		return c.tokenError(req, err)
	case !c.mayRenew(t):
		return c.tokenError(req, wire.ErrTokenOwnerMismatch)
	case req.ExpiryPeriodMillis < 0:
		t.Expires, t.Remove = c.Wall, true
	case t.Expires < c.Wall:
		return c.tokenError(req, wire.ErrTokenExpired)
	default:
		t.Expires = min(t.MaxExpires, c.after(req.ExpiryPeriodMillis))
	}
	resp := &kmsg.ExpireDelegationTokenResponse{Version: req.Version, ExpiryTimestamp: int64(t.Expires)}
	return Result{Records: []metadata.Record{t}, Response: resp}
}
