package cli

import (
	"bytes"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestARunThatGoesRoundInALoopIsNoticed(t *testing.T) {
	var stop atomic.Bool
	ended := make(chan struct{})
	go func() { defer close(ended); goRound(&stop) }()
	if !exceedsLimits(20*time.Millisecond, math.MaxUint64, nil) {
		t.Error("it has computed for too long")
	}
	var b bytes.Buffer
	printStacks(&b, 8)
	stop.Store(true)
	<-ended
	if !strings.Contains(b.String(), "seed 8") || !strings.Contains(b.String(), "goRound") {
		t.Errorf("nobody says where it is: %s", &b)
	}
}

func goRound(stop *atomic.Bool) {
	for !stop.Load() {
	}
}

func TestARunThatTakesTooMuchMemoryIsNoticed(t *testing.T) {
	if !exceedsLimits(time.Hour, 1, nil) {
		t.Error("it has more than a byte")
	}
}

func TestARunThatEndsIsNotOverdue(t *testing.T) {
	done := make(chan struct{})
	close(done)
	if exceedsLimits(time.Hour, math.MaxUint64, done) {
		t.Error("it had ended")
	}
}
