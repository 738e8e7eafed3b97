package admin

import "testing"

func TestSafeToRestartNamesUnavoidableOutages(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	f.createTopics(maxReasons+1, "orders")
	const last = "orders/20 becomes unreadable"
	f.await("/safe-to-restart", last)
	f.expect("/safe-to-restart", 200, "orders/0 becomes unwritable")
	f.expect("/safe-to-restart?strict", 503, last)
}
