package security

import (
	"testing"
	"time"
)

func TestPlaintextIsAcceptedOnlyFromControllerHosts(t *testing.T) {
	p := &Peer{Listener: &Listener{Timeout: time.Minute}}
	p.UsePlaintextWith([]string{"127.0.0.2:9093", "[::1]:9093"})
	for ip, want := range map[string]bool{"127.0.0.2": true, "::1": true, "127.0.0.3": false, "": false} {
		if got := p.Listener.PlaintextFrom(ip); got != want {
			t.Errorf("plaintext from %q: %v", ip, got)
		}
	}
}
