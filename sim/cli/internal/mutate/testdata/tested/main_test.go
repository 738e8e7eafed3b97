package main

import (
	"testing"
	"time"
)

func TestChecked(t *testing.T) {
	if checked(1, 2) != 3 {
		t.Fail()
	}
}

func TestUnchecked(t *testing.T) {
	if unchecked(1, 2) < 0 {
		t.Fail()
	}
}

func TestThatAlwaysFails(t *testing.T) {
	t.Error(unchecked(1, 2))
}

func TestWait(t *testing.T) {
	done := make(chan struct{})
	wait(done)
	select {
	case <-done:
	case <-time.After(time.Hour):
	}
}
