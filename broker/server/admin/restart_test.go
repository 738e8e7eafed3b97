package admin

import (
	"os"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func TestSafeToRestartNamesUnavoidableOutages(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	f.createTopics(maxReasons+1, "orders")
	const last = "orders/20 becomes unreadable"
	f.await("/safe-to-restart?verbose", last)
	f.expect("/safe-to-restart?verbose", 200, "orders/0 becomes unwritable")
	f.expect("/safe-to-restart?strict", 503, last)
	if body := f.expect("/safe-to-restart", 200, "safe"); body != "safe\n" {
		t.Errorf("the plain body is %q", body)
	}
}

func TestSafeToRestartIgnoresTheTrash(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil, "pawl.trash.retention.ms=3600000")
	f.createTopics(1, "deleted")
	_, err := f.admin.DeleteTopic(t.Context(), "deleted")
	f.check(err)
	f.createTopics(1, "later")
	f.await("/safe-to-restart?verbose", "later/0")
	if body := f.expect("/safe-to-restart?strict", 503, "later/0"); strings.Contains(body, "deleted") {
		t.Error(body)
	}
}

func TestSafeToRestartWithNewSettings(t *testing.T) {
	store := securitytest.File(t, securitytest.NewCA().Issue("node").PEM())
	f := newFixture(t, "SSL", map[string]string{"ssl.keystore.location": store})
	f.await("/safe-to-restart", "safe\n")
	if err := os.WriteFile(store, []byte("not a store"), 0o600); err != nil {
		t.Fatal(err)
	}
	const advised = "/safe-to-restart?new-settings"
	f.expect("/safe-to-restart", 503, advised)
	f.expect(advised, 200, "safe")
}
