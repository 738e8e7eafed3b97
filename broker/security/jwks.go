package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/pawlbroker/pawl/broker/gate"
)

// keySet caches the identity provider's signing keys. If a fetch fails, the previous
// keys stay in use.
type keySet struct {
	source *endpoint
	maxAge time.Duration // after which the keys are fetched again
	log    *slog.Logger

	keys                     atomic.Pointer[[]jose.JSONWebKey]
	mu                       sync.Mutex // held during a fetch; guards the fields below
	lastAttempt, lastSuccess time.Time  // when the latest fetch ended, and the latest successful one
	lastFetchFailed          bool       // the latest fetch failed
}

// newKeySet returns the key set at the configured URL. It reads a file at once, but contacts a server only on
// first use, so that a node can start while the provider is down.
func newKeySet(s settings, options Properties, log *slog.Logger) (*keySet, error) {
	const key = "sasl.oauthbearer.jwks.endpoint.url"
	source, err := newEndpoint(s, key, options, log)
	if err != nil {
		return nil, err
	}
	k := &keySet{source: source, log: log, maxAge: time.Duration(s.getInt("sasl.oauthbearer.jwks.endpoint.refresh.ms")) * time.Millisecond}
	k.keys.Store(new([]jose.JSONWebKey))
	if source.path != "" {
		k.maxAge = reloadInterval
		if err := k.fetch(); err != nil {
			return nil, s.errorf(key, "%w", err)
		}
	}
	return k, nil
}

// find returns the keys with the given id, or all keys if it is empty. It fetches the set again if the key
// is unknown or the set is old. A caller whose key is cached does not wait for another's fetch. The only
// error is gate.ErrUnavailable, when the key is unknown and the last fetch failed.
func (k *keySet) find(id string) ([]jose.JSONWebKey, error) {
	// Wait for the lock only if the key is not cached. Otherwise take it if it is free, to refresh an old set.
	if found := k.cached(id); len(found) == 0 {
		k.mu.Lock()
	} else if !k.mu.TryLock() {
		return found, nil
	}
	defer k.mu.Unlock()
	// Fetch at most once per reloadInterval, so that tokens with unknown key ids cannot flood the provider.
	// The cache is read again, because another caller may have fetched while this one waited.
	mayFetch := time.Since(k.lastAttempt) >= reloadInterval
	if mayFetch && (len(k.cached(id)) == 0 || time.Since(k.lastSuccess) >= k.maxAge) {
		err := k.fetch()
		k.lastAttempt = time.Now()
		k.lastFetchFailed = err != nil
		if k.lastFetchFailed {
			k.log.Warn("cannot fetch sasl.oauthbearer.jwks.endpoint.url", slog.Any("err", err))
		}
	}
	found := k.cached(id)
	if len(found) == 0 && k.lastFetchFailed {
		return nil, fmt.Errorf("%w: the token's signing key cannot be fetched", gate.ErrUnavailable)
	}
	return found, nil
}

func (k *keySet) cached(id string) (found []jose.JSONWebKey) {
	for _, key := range *k.keys.Load() {
		if id == "" || key.KeyID == id {
			found = append(found, key)
		}
	}
	return found
}

// fetch reads the key set and replaces the cached keys with its public signing keys.
func (k *keySet) fetch() error {
	data, err := k.source.read(context.Background(), nil, userPassword{}) // a GET: no form and no credentials
	if err != nil {
		return err
	}
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(data, &set); err != nil {
		return errors.New("not a JSON Web Key Set")
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys { // RFC 7517 requires ignoring keys of unknown types
		var key jose.JSONWebKey
		err := key.UnmarshalJSON(raw)
		if err == nil && key.Use != "enc" && key.Public().Key != nil {
			keys = append(keys, key.Public())
		}
	}
	if len(keys) == 0 {
		return errors.New("the key set has no public signing key")
	}
	k.keys.Store(&keys)
	k.lastSuccess = time.Now()
	return nil
}
