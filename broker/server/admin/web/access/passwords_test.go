package access

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

const hashTime = 2 * time.Millisecond

// passwordAuthority gives all users one password, and has a token provider that hangs.
type passwordAuthority struct {
	Authority
	password string
	starting bool
	checks   atomic.Int64
}

func (a *passwordAuthority) PasswordVersion(string) string { return a.password }

func (a *passwordAuthority) CheckToken(string) (Identity, error) {
	time.Sleep(10 * time.Second)
	return Identity{}, gate.ErrUnavailable
}

func (a *passwordAuthority) CheckPassword(user, password string) (Identity, error) {
	a.checks.Add(1)
	time.Sleep(hashTime)
	switch {
	case a.starting:
		return Identity{}, gate.ErrStarting
	case password != a.password:
		return Identity{}, errors.New("wrong password")
	}
	return Identity{Principal: user}, nil
}

// login returns the HTTP status of a login from a numbered address.
func login(ctx context.Context, g *Guard, address int, c credentials) int {
	r := httptest.NewRequestWithContext(ctx, "GET", "/", nil)
	r.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", address)
	if _, err := g.checkCredentials(r, c); err != nil {
		return statusOf(err)
	}
	return http.StatusOK
}

// The valid user is alice at address 0. Time is virtual.
func TestFailedLoginsDoNotDelayOthers(t *testing.T) {
	for name, c := range map[string]struct {
		attempt    func(client int, guess string) (int, credentials)
		firstLogin time.Duration
		maxChecks  int64 // in a second
	}{
		"her old password":       {func(int, string) (int, credentials) { return 0, credentials{"alice", "old", ""} }, hashTime, 1},
		"guesses at her address": {func(_ int, s string) (int, credentials) { return 0, credentials{"bob", s, ""} }, 60 * time.Millisecond, 21},
		"guesses elsewhere":      {func(_ int, s string) (int, credentials) { return 1, credentials{s, s, ""} }, hashTime, 21},
		"guesses everywhere":     {func(i int, s string) (int, credentials) { return 1 + i, credentials{s, s, ""} }, 3 * time.Second, 102},
		"unknown signing keys":   {func(_ int, s string) (int, credentials) { return 0, credentials{Token: s} }, hashTime, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			users := &passwordAuthority{password: "right"}
			g := NewGuard(Config{}, users, slog.New(slog.DiscardHandler))
			var clients sync.WaitGroup
			defer clients.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for i := range 200 {
				clients.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						if address, wrong := c.attempt(i, fmt.Sprint(i, n)); login(ctx, g, address, wrong) == http.StatusOK {
							t.Errorf("%s: accepted %v", name, wrong)
						}
					}
				})
			}
			time.Sleep(time.Second)
			if n := users.checks.Load(); n > c.maxChecks {
				t.Errorf("%s: %d checks in a second, want at most %d", name, n, c.maxChecks)
			}
			for _, limit := range []time.Duration{c.firstLogin, 0} {
				start := time.Now()
				if status := login(ctx, g, 0, credentials{"alice", "right", ""}); status != http.StatusOK || time.Since(start) > limit {
					t.Errorf("%s: status %d after %v, want 200 within %v", name, status, time.Since(start), limit)
				}
			}
		})
	}
}

func TestCachedLoginsFollowThePassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users := &passwordAuthority{password: "old", starting: true}
		g := NewGuard(Config{}, users, slog.New(slog.DiscardHandler))
		expect := func(password string, want int) {
			t.Helper()
			if got := login(t.Context(), g, 0, credentials{"alice", password, ""}); got != want {
				t.Fatalf("password %s: status %d, want %d", password, got, want)
			}
		}
		expect("old", 503)
		users.starting = false
		expect("old", 200)
		expect("new", 401)
		users.password = "new"
		expect("old", 401)
		expect("new", 200)
		for i := range maxCachedResults {
			expect(fmt.Sprint(i), 401)
		}
		users.checks.Store(0)
		expect("new", 200)
		if p := g.passwords; users.checks.Load() > 0 || len(p.rejected) > maxCachedResults || len(p.byUser.shares) > 0 {
			t.Errorf("after many failures: %d checks, %d cached failures, %d queues", users.checks.Load(), len(p.rejected), len(p.byUser.shares))
		}
	})
}
