package security

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// startProvider returns a token source whose provider gives respond the number of each request, from 1.
func startProvider(t *testing.T, respond func(w http.ResponseWriter, request int32)) *tokenSource {
	var requests atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { respond(w, requests.Add(1)) }))
	t.Cleanup(provider.Close)
	s := settings{props: Properties{"sasl.oauthbearer.token.endpoint.url": provider.URL}}
	return must(newTokenSource(s, Properties{"clientId": "app", "clientSecret": "s"}, slog.Default()))
}

func grantNumber(w http.ResponseWriter, request int32) {
	fmt.Fprintf(w, `{"access_token": "%d", "expires_in": 3600}`, request)
}

// age moves the times of the held token into the past.
func (t *tokenSource) age(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held.renewAt, t.held.usableUntil = t.held.renewAt.Add(-d), t.held.usableUntil.Add(-d)
}

func wantToken(t *testing.T, source *tokenSource, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if got, err := source.token(ctx); got != want || err != nil {
		t.Fatalf("got the token %q and %v, want %q", got, err, want)
	}
}

func TestTokenRequestOutlastsABriefFailure(t *testing.T) {
	t.Parallel()
	wantToken(t, startProvider(t, func(w http.ResponseWriter, request int32) {
		switch request {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2:
			w.WriteHeader(http.StatusTooManyRequests)
		case 3:
			panic(http.ErrAbortHandler)
		default:
			grantNumber(w, request)
		}
	}), "4")
}

func TestRejectedOrRedirectedTokenRequestIsNotRepeated(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusTemporaryRedirect} {
		source := startProvider(t, func(w http.ResponseWriter, request int32) {
			if request > 1 {
				t.Errorf("the credentials were sent again after status %d", status)
			}
			w.Header().Set("Location", "/other")
			w.WriteHeader(status)
		})
		if _, err := source.token(t.Context()); !errors.Is(err, ErrTokenEndpoint) || !strings.Contains(err.Error(), fmt.Sprint("status ", status)) {
			t.Errorf("status %d: got %v", status, err)
		}
	}
}

func TestValidTokenServesWhileItsRenewalFails(t *testing.T) {
	t.Parallel()
	var isDown atomic.Bool
	source := startProvider(t, func(w http.ResponseWriter, request int32) {
		if isDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		grantNumber(w, min(request, 2))
	})
	wantToken(t, source, "1")
	isDown.Store(true)
	source.age(32 * time.Minute)
	wantToken(t, source, "1")

	source.age(time.Hour)
	ctx, cancel := context.WithTimeout(t.Context(), providerRetryPause)
	defer cancel()
	if token, err := source.token(ctx); !errors.Is(err, ErrTokenEndpoint) {
		t.Errorf("after the expiry: got %q, %v", token, err)
	}
	isDown.Store(false)
	wantToken(t, source, "2")
}

// A node's handshake with a peer may end before a slow provider responds.
func TestSlowTokenRequestServesALaterLogin(t *testing.T) {
	t.Parallel()
	respond := make(chan struct{}, 2)
	source := startProvider(t, func(w http.ResponseWriter, request int32) {
		<-respond
		grantNumber(w, request)
	})
	defer close(respond)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := source.token(ctx); !errors.Is(err, ErrTokenEndpoint) {
		t.Errorf("an abandoned login: got %v", err)
	}
	respond <- struct{}{}
	wantToken(t, source, "1")
	source.age(32 * time.Minute)
	wantToken(t, source, "1") // while the renewal hangs
}

func TestTokenWithoutExpiresInHasItsOwnLifetime(t *testing.T) {
	token := securitytest.NewIssuer("k").Token("app", nil)
	source := startProvider(t, func(w http.ResponseWriter, request int32) {
		if request > 1 {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprintf(w, `{"access_token": %q}`, token)
	})
	wantToken(t, source, token)
	wantToken(t, source, token)
}

func TestKeySetIsFetchedAfterAFailureAndARedirect(t *testing.T) {
	t.Parallel()
	issuer := securitytest.NewIssuer("k")
	var requests atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case requests.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path != "/keys":
			http.Redirect(w, r, "/keys", http.StatusFound)
		default:
			w.Write(issuer.JWKS())
		}
	}))
	defer provider.Close()
	if _, err := saslNode(provider.URL).CheckToken(issuer.Token("alice", nil)); err != nil {
		t.Error(err)
	}
}

func TestKeySetIsNotRedirectedFromTLSToPlaintext(t *testing.T) {
	plain := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the keys were requested without TLS") }))
	defer plain.Close()
	ca := securitytest.NewCA()
	pair := ca.Issue("provider")
	provider := httptest.NewUnstartedServer(http.RedirectHandler(plain.URL, http.StatusFound))
	provider.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}}
	provider.StartTLS()
	defer provider.Close()
	s := settings{props: Properties{"sasl.oauthbearer.jwks.endpoint.url": provider.URL}}
	keys := must(newKeySet(s, Properties{"ssl.truststore.certificates": string(ca.CertPEM())}, slog.Default()))
	if err := keys.fetch(); !strings.Contains(fmt.Sprint(err), "status 302") {
		t.Errorf("got %v", err)
	}
}

func TestSigningKeysWithPaddingAreUsedAndUnusableOnesLogged(t *testing.T) {
	public := &must(rsa.GenerateKey(rand.Reader, 2048)).PublicKey
	file := securitytest.File(t, fmt.Appendf(nil, `{"keys": [
		{"kid": "n", "kty": "RSA", "e": "AQAB", "n": %q},
		{"kid": "x5t", "kty": "RSA", "e": "AQAB", "n": %q, "x5t": %q},
		{"kid": "encryption", "kty": "RSA", "use": "enc", "e": "AQAB", "n": %[2]q},
		{"kid": "broken", "kty": "RSA", "e": "AQAB", "n": "?"},
		{"kid": "shared", "kty": "oct", "k": "AAAA"}]}`,
		base64.URLEncoding.EncodeToString(public.N.Bytes()), base64.RawURLEncoding.EncodeToString(public.N.Bytes()), base64.URLEncoding.EncodeToString(make([]byte, 20))))
	var log strings.Builder
	keys := must(newKeySet(settings{props: Properties{"sasl.oauthbearer.jwks.endpoint.url": "file:" + file}}, nil, slog.New(slog.NewTextHandler(&log, nil))))
	if err := keys.fetch(); err != nil {
		t.Fatal(err)
	}
	for id, isUsable := range map[string]bool{"n": true, "x5t": true, "encryption": false, "broken": false, "shared": false} {
		if found := keys.cached(id); (len(found) == 1 && public.Equal(found[0].Key)) != isUsable {
			t.Errorf("key %s: got %v", id, found)
		}
	}
	if got := log.String(); strings.Count(got, "ignoring a key") != 2 || !strings.Contains(got, "kid=broken") {
		t.Errorf("want one warning for each of two keys:\n%s", got)
	}
}

func FuzzPublicKey(f *testing.F) {
	f.Add("RSA", "", "AQAB==", "AQAB")
	f.Add("OKP", "Ed25519", strings.Repeat("A", 43)+"=", "")
	f.Fuzz(func(t *testing.T, kind, curve, first, second string) {
		key, err := parsePublicKey(map[string]any{"kty": kind, "crv": curve, "n": first, "x": first, "e": second, "y": second, "d": second, "k": second})
		if err == nil && !key.IsPublic() {
			t.Errorf("accepted %v", key)
		}
	})
}
