package kerberos

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/types"
)

const (
	// rejectedKeyInterval is the time between logins with a key that the KDC has rejected. Each counts towards a lockout.
	rejectedKeyInterval = 5 * time.Minute
	newKeyAge           = 15 * time.Minute // up to which newKeyIntervals apply
	maxAccounts         = 1024
)

// newKeyIntervals replace the first rejectedKeyIntervals for a key that may not have reached every KDC.
var newKeyIntervals = []time.Duration{15 * time.Second, 75 * time.Second}

var errRejectedKey = fmt.Errorf("the keytab or the KDC's copy of the key may be outdated; the next attempt is within %v, or when the keytab changes", rejectedKeyInterval)

// account is what a process knows about the logins of one principal with one set of keys.
type account struct {
	responders sync.Map // by realm, the address of the KDC that has responded last

	mu         sync.Mutex // held during a login; guards the fields below
	granting   credential
	refreshAt  time.Time // when granting is to be replaced
	retryAt    time.Time // the earliest time of the next login
	err        error     // of the latest login
	rejections int       // of the keys, so far
}

// accounts belongs to the process, because commands and links create a new client for each attempt.
var accounts = struct {
	sync.Mutex
	byDigest map[[sha256.Size]byte]*account
}{byDigest: map[[sha256.Size]byte]*account{}}

// accountOf shares an account only among callers with the same keys and KDCs. Merely naming a principal, as the creator of
// a link can, neither gets its tickets nor delays its logins.
func accountOf(cfg Config, p Principal, keys ...types.EncryptionKey) *account {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %v", p, cfg.addresses(p.Realm, "kdc"), cfg.primariesOf(p.Realm), keys))
	accounts.Lock()
	defer accounts.Unlock()
	if accounts.byDigest[digest] == nil {
		if len(accounts.byDigest) == maxAccounts {
			clear(accounts.byDigest)
		}
		accounts.byDigest[digest] = new(account)
	}
	return accounts.byDigest[digest]
}

func (k *Keytab) open(ctx context.Context, cfg Config) (*account, credential, error) {
	keys := k.keys()
	a := accountOf(cfg, k.Principal, keys...)
	keyAge := time.Since(time.Unix(k.writtenAt.Load(), 0))
	granting, err := a.grantingTicket(keyAge, func() (credential, error) { return kdcClient{cfg, a}.logIn(ctx, k.Principal, keys) })
	if err != nil {
		err = fmt.Errorf("login as %s: %w", k.Principal, err)
	}
	return a, granting, err
}

// grantingTicket returns the ticket-granting ticket, which it replaces after half of its lifetime.
func (a *account) grantingTicket(keyAge time.Duration, logIn func() (credential, error)) (credential, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); now.After(a.refreshAt) && now.After(a.retryAt) {
		next, err := logIn()
		a.err, a.retryAt = err, time.Now().Add(fetchInterval)
		if err == nil {
			a.granting, a.refreshAt = next, now.Add(next.expires.Sub(now)/2)
		} else if errors.Is(err, errRejectedKey) {
			a.retryAt = time.Now().Add(rejectedKeyInterval)
			mayBePropagating := keyAge < newKeyAge && !errors.Is(err, errPrimaryRejects)
			if mayBePropagating && a.rejections < len(newKeyIntervals) {
				a.retryAt = time.Now().Add(newKeyIntervals[a.rejections])
			}
			a.rejections++
			a.responders.Clear() // that KDC may be a replica that lacks a new key
		}
	}
	if time.Now().Before(a.granting.expires) {
		return a.granting, nil
	}
	return a.granting, a.err
}

// expire gives up the ticket-granting ticket, which a KDC has not accepted.
func (a *account) expire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refreshAt, a.granting.expires = time.Time{}, time.Time{}
}
