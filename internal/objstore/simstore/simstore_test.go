package simstore

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

func newStore(now *time.Duration, faults Faults) *Store {
	s := New(rand.New(rand.NewPCG(1, 2)), func() time.Duration { return *now })
	s.Faults = faults
	return s
}

func TestFailedPuts(t *testing.T) {
	for name, tc := range map[string]struct {
		faults        Faults
		want          error
		atOnce, later bool // whether the object exists
	}{
		"failure":       {Faults{FailPercent: 100}, objstore.ErrUnavailable, false, false},
		"throttling":    {Faults{ThrottlePercent: 100}, objstore.ErrThrottled, false, false},
		"outage":        {Faults{OutageUntil: time.Hour}, objstore.ErrUnavailable, false, false},
		"revoked key":   {Faults{OutageUntil: time.Hour, OutageErr: objstore.ErrDenied}, objstore.ErrDenied, false, false},
		"lost response": {Faults{LostResponsePercent: 100}, objstore.ErrUnavailable, true, true},
		"late write":    {Faults{LateWritePercent: 100}, objstore.ErrUnavailable, false, true},
	} {
		var now time.Duration
		s := newStore(&now, tc.faults)
		puts := 0
		s.OnPut = func(string, []byte) { puts += 1 + len(s.Keys()) }
		err := objstore.PutBytes(s, "a", []byte("x"))
		now += s.TakeElapsed()
		_, atOnce := s.Peek("a")
		now = s.DisturbedUntil()
		_, later := s.Peek("a")
		if !errors.Is(err, tc.want) || atOnce != tc.atOnce || later != tc.later || (puts == 1) != later {
			t.Errorf("%s: error %v, exists at once %t and later %t, %d callbacks", name, err, atOnce, later, puts)
		}
	}
}

func TestFaultyGetsLeaveTheObjectIntact(t *testing.T) {
	s := newStore(new(time.Duration), Faults{TruncatePercent: 100})
	s.Set("a", []byte("abc"))
	if data, err := s.Get("a", 0, 3); data != nil || !errors.Is(err, objstore.ErrUnavailable) {
		t.Errorf("truncated: %q, %v", data, err)
	}
	s.Faults = Faults{FlipPercent: 100}
	if data, err := s.Get("a", 0, 3); len(data) != 3 || string(data) == "abc" || err != nil {
		t.Errorf("flipped: %q, %v", data, err)
	}
	s.Faults = Faults{SlowPercent: 100}
	if data, err := s.Get("a", 0, 3); string(data) != "abc" || err != nil || s.TakeElapsed() == 0 {
		t.Errorf("slow: %q, %v", data, err)
	}
}
