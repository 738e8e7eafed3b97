package access

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// tokenAuthority accepts a duration as a token that is valid for that long.
type tokenAuthority struct{ Authority }

func (tokenAuthority) PasswordVersion(string) string { return "" }

func (tokenAuthority) CheckToken(token string) (Identity, error) {
	lifetime, err := time.ParseDuration(token)
	return Identity{Principal: "User:alice", Expires: time.Now().Add(lifetime)}, err
}

func TestSessionExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGuard(Config{LoginRequired: true, CookieName: "s"}, tokenAuthority{}, slog.New(slog.DiscardHandler))
		for token, lifetime := range map[string]time.Duration{"5m": 5 * time.Minute, "1000h": sessionLifetime} {
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
			g.Login(w, httptest.NewRequest("POST", "/", strings.NewReader(`{"token":"`+token+`"}`)))
			r.AddCookie(w.Result().Cookies()[0])
			time.Sleep(lifetime - time.Second)
			_, before := g.validSession(r)
			time.Sleep(time.Second)
			if _, after := g.validSession(r); !before || after {
				t.Errorf("token of %s: session valid before %v: %t, after: %t", token, lifetime, before, after)
			}
		}
	})
}

func TestSessionsAreBounded(t *testing.T) {
	var table sessionTable
	login := func(principal string) string { return table.add(session{Identity: Identity{Principal: principal}}) }
	alice := login("alice")
	for range 2 * maxSessions {
		login("bob")
	}
	if _, ok := table.find(alice); !ok || len(table.list) != 1+maxUserSessions {
		t.Errorf("after many logins of bob: %d sessions, alice's valid: %t", len(table.list), ok)
	}
	for i := range 2 * maxSessions {
		login(fmt.Sprint(i))
	}
	if len(table.list) != maxSessions {
		t.Errorf("%d sessions, want %d", len(table.list), maxSessions)
	}
}
