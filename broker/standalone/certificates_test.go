package standalone

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/security"
)

func TestExpiredPeerCertificatePreventsARestart(t *testing.T) {
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	reasons := expiredPeerCertificates([]security.Certificate{
		{Listener: "CLIENT", Subject: "CN=client", NotAfter: past},
		{Listener: security.PeerLabel, Subject: "CN=node", NotAfter: past},
		{Listener: security.PeerLabel, Subject: "CN=ca", NotAfter: future},
	})
	if len(reasons) != 1 || !strings.Contains(reasons[0], "CN=node") {
		t.Errorf("got %q", reasons)
	}
}
