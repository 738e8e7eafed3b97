package monitor

import (
	"math"
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestLimitsOfCoreAndHostWarnBeforeTheyAreReached(t *testing.T) {
	v := &view{rules: health.DefaultRules()}
	v.Limits = []health.Limit{{Name: "low", Used: 79, Max: 100}, {Name: "near", Used: 80, Max: 100}, {Name: "off"}}
	host := &health.HostReport{Limits: []health.Limit{{Name: "huge", Used: 1, Max: math.MaxInt64}, {Name: "full", Used: 5, Max: 5}}}
	got := new(localChecks).run(v, host)
	if len(got) != 2 || got[0].Text != "near: 80 of at most 100" || got[0].AffectsClients || !got[1].AffectsClients {
		t.Errorf("got %+v, want a warning about near and a failure of full", got)
	}
}

func TestCertificateExpiryStatesTheTimeLeft(t *testing.T) {
	const hourMs = 3600_000
	v := &view{rules: health.DefaultRules()}
	for hours, want := range map[int64]string{0: "has expired", 1: "expires in less than 2 days", 47: "expires in less than 2 days", 48: "expires in 2 days"} {
		got := expiringCertificates(v, []health.Certificate{{Name: "c", NotAfter: hours * hourMs}})
		if len(got) != 1 || got[0].Text != "certificate c "+want {
			t.Errorf("%d hours left: got %+v, want %q", hours, got, want)
		}
	}
}

func TestCertificateExpiryFollowsTheLifetime(t *testing.T) {
	const hourMs, day = 3600_000, 24
	v := &view{rules: health.DefaultRules()}
	for lifetime, threshold := range map[int64]int64{day: 6, 90 * day: 540, 365 * day: 30 * day} {
		for left, want := range map[int64]int{threshold: 0, threshold - 1: 1} {
			got := expiringCertificates(v, []health.Certificate{{NotAfter: left * hourMs, NotBefore: (left - lifetime) * hourMs}})
			if len(got) != want {
				t.Errorf("%d of %d hours left: got %d notices, want %d", left, lifetime, len(got), want)
			}
		}
	}
}
