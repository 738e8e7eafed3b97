package access

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

const (
	// maxConcurrentChecks bounds the CPU that unauthenticated clients can spend on password hashes.
	maxConcurrentChecks = 2
	// guessInterval is the time from a wrong password to the next check for the same address.
	guessInterval = 50 * time.Millisecond
	// repeatedFailureDelay slows down a client that retries a rejected password in a loop.
	repeatedFailureDelay = time.Second
	maxCachedResults     = 4096
)

// passwordChecker verifies passwords, which HTTP clients send with every request. A check can take milliseconds of CPU
// time, so its result is cached until the user's password changes. Only a password that is new for its address waits
// for other clients.
type passwordChecker struct {
	authority Authority
	secret    string // salts the cache keys
	// A check takes a slot of each of these, in this order. So an address has one check of each user in its queue, and
	// the node one of each address.
	byUser, byAddress, hashing *Slots

	mu sync.Mutex
	// These are separate so that wrong passwords evict no right ones.
	accepted, rejected map[passwordKey]checkResult
}

// passwordKey is a hash of an address, a user, a password and the user's Authority.PasswordVersion. Without the
// address, a cache hit would confirm a guess from anywhere, regardless of guessInterval.
type passwordKey [sha256.Size]byte

type checkResult struct {
	id  Identity
	err error
}

func newPasswordChecker(authority Authority) *passwordChecker {
	const name, unlimited = "password checks", math.MaxInt32
	return &passwordChecker{
		authority: authority,
		secret:    rand.Text(),
		byUser:    NewSlots(name, unlimited, 1),
		byAddress: NewSlots(name, unlimited, 1),
		hashing:   NewSlots(name, maxConcurrentChecks, 1),
		accepted:  map[passwordKey]checkResult{},
		rejected:  map[passwordKey]checkResult{},
	}
}

// check is Authority.CheckPassword for a client at an address. It returns the error of Slots.Acquire if ctx ends first.
func (p *passwordChecker) check(ctx context.Context, address, user, password string) (Identity, error) {
	version := p.authority.PasswordVersion(user)
	key := sha256.Sum256(fmt.Appendf(nil, "%s %s %q %q %x", p.secret, address, user, password, version))
	if result, ok := p.cached(key); ok {
		if result.err != nil {
			sleep(ctx, repeatedFailureDelay)
		}
		return result.id, result.err
	}
	release, err := p.byUser.Acquire(ctx, address+" "+user)
	if err != nil {
		return Identity{}, err
	}
	defer release()
	if result, ok := p.cached(key); ok { // by a request that was ahead in the queue
		return result.id, result.err
	}
	id, err := p.verify(ctx, address, user, password)
	if (err == nil || !isUndecided(err)) && p.authority.PasswordVersion(user) == version {
		p.store(key, checkResult{id, err})
	}
	return id, err
}

// isUndecided reports whether a check has failed without finding the credentials invalid.
func isUndecided(err error) bool { return errors.Is(err, gate.ErrUnavailable) || HasStatus(err) }

// verify asks the authority. After a failure it keeps its slots for a while, even if the client has gone.
func (p *passwordChecker) verify(ctx context.Context, address, user, password string) (Identity, error) {
	releaseAddress, err := p.byAddress.Acquire(ctx, address)
	if err != nil {
		return Identity{}, err
	}
	defer releaseAddress()
	releaseHashing, err := p.hashing.Acquire(ctx, address)
	if err != nil {
		return Identity{}, err
	}
	start := time.Now()
	id, err := p.authority.CheckPassword(user, password)
	if err == nil {
		releaseHashing()
		return id, nil
	}
	// However many addresses guess, their hashes take about a tenth of a core for each slot.
	time.Sleep(min(9*time.Since(start), guessInterval))
	releaseHashing()
	time.Sleep(guessInterval - time.Since(start))
	return id, err
}

func (p *passwordChecker) cached(key passwordKey) (checkResult, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	result, ok := p.accepted[key]
	if !ok {
		result, ok = p.rejected[key]
	}
	return result, ok
}

// store caches a result, in place of a random one if the cache is full.
func (p *passwordChecker) store(key passwordKey, result checkResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cache := p.accepted
	if result.err != nil {
		cache = p.rejected
	}
	for old := range cache {
		if len(cache) < maxCachedResults {
			break
		}
		delete(cache, old)
	}
	cache[key] = result
}

// sleep returns after d, or when ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
