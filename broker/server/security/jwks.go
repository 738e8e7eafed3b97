package security

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

// keyRetryTime is how long logins with an unknown key wait for a provider that has begun to fail.
const keyRetryTime = 5 * time.Second

// keySet caches the identity provider's signing keys. If a fetch fails, the previous
// keys stay in use.
type keySet struct {
	source *endpoint
	maxAge time.Duration // after which the keys are fetched again
	log    *slog.Logger

	keys            atomic.Pointer[[]jose.JSONWebKey]
	lastFetchFailed atomic.Bool

	mu                       sync.Mutex // held during a fetch; guards the fields below
	lastAttempt, lastSuccess time.Time  // when the latest fetch ended, and the latest successful one
	document                 []byte     // the latest key set, whose ignored keys have been logged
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
// is unknown or the set is old. A caller whose key is cached waits at most renewalWait for its own fetch, and not for
// another's. The only error is gate.ErrUnavailable, when the key is unknown and the last fetch failed.
func (k *keySet) find(id string) ([]jose.JSONWebKey, error) {
	if len(k.cached(id)) == 0 {
		k.mu.Lock()
		k.refresh(id)
		k.mu.Unlock()
	} else if k.mu.TryLock() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer k.mu.Unlock()
			k.refresh(id)
		}()
		select {
		case <-done:
		case <-time.After(renewalWait):
		}
	}
	found := k.cached(id)
	if len(found) == 0 && k.lastFetchFailed.Load() {
		return nil, fmt.Errorf("%w: the token's signing key cannot be fetched", gate.ErrUnavailable)
	}
	return found, nil
}

// refresh fetches the set if it is old or lacks a key, which another caller may have fetched meanwhile. It does so at most
// once per reloadInterval, so that tokens with unknown key ids cannot flood the provider. The caller holds mu.
func (k *keySet) refresh(id string) {
	isUnknown := len(k.cached(id)) == 0
	if time.Since(k.lastAttempt) < reloadInterval || !isUnknown && time.Since(k.lastSuccess) < k.maxAge {
		return
	}
	// Some clients give up at the first closed connection. A failure that has outlasted these retries gets no more of them.
	retryUntil := time.Now().Add(keyRetryTime)
	err := k.fetch()
	for isTransient(err) && isUnknown && !k.lastFetchFailed.Load() && time.Now().Before(retryUntil) {
		time.Sleep(providerRetryPause)
		err = k.fetch()
	}
	k.lastAttempt = time.Now()
	k.lastFetchFailed.Store(err != nil)
	if err != nil {
		k.log.Warn("cannot fetch sasl.oauthbearer.jwks.endpoint.url", slog.Any("err", err))
	}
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
	data, err := k.source.read(nil, userPassword{}) // a GET: no form and no credentials
	if err != nil {
		return err
	}
	var set struct{ Keys []map[string]any }
	if err := json.Unmarshal(data, &set); err != nil {
		return errors.New("not a JSON Web Key Set")
	}
	var keys []jose.JSONWebKey
	for _, fields := range set.Keys { // RFC 7517 requires ignoring keys of unknown types
		if fields["use"] == "enc" {
			continue
		}
		if key, err := parsePublicKey(fields); err == nil {
			keys = append(keys, key)
		} else if !bytes.Equal(data, k.document) {
			k.log.Warn("ignoring a key of sasl.oauthbearer.jwks.endpoint.url", slog.Any("kid", fields["kid"]), slog.Any("err", err))
		}
	}
	k.document = data
	if len(keys) == 0 {
		return errors.New("the key set has no public signing key")
	}
	k.keys.Store(&keys)
	k.lastSuccess = time.Now()
	return nil
}

// toBase64URL converts base64 with padding or the standard alphabet, which some providers send against RFC 7518.
var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// parsePublicKey reads only the fields that verify a signature. A fault in another, such as a thumbprint, does not matter.
func parsePublicKey(fields map[string]any) (key jose.JSONWebKey, err error) {
	public := map[string]any{"kty": fields["kty"], "kid": fields["kid"], "alg": fields["alg"], "crv": fields["crv"]}
	for _, name := range []string{"n", "e", "x", "y"} {
		if text, ok := fields[name].(string); ok {
			public[name] = toBase64URL.Replace(text)
		}
	}
	encoded, err := json.Marshal(public)
	if err != nil {
		return key, err
	}
	if err := key.UnmarshalJSON(encoded); err != nil {
		return key, err
	}
	if !key.IsPublic() {
		return key, errors.New("not a public key")
	}
	return key, nil
}
