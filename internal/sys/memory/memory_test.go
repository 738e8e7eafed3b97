package memory

import (
	"context"
	"errors"
	"slices"
	"testing"
)

func TestRunRestartsWithLargerAllowances(t *testing.T) {
	for _, c := range []struct {
		charges, limits []int
		want            error
	}{
		{[]int{smallBytes}, []int{smallBytes}, nil},
		{[]int{smallBytes, 1, mediumBytes}, []int{smallBytes, mediumBytes, MaxBytes}, nil},
		{[]int{MaxBytes, 1}, []int{smallBytes, MaxBytes}, ErrLimit},
		{[]int{MaxBytes + 1}, []int{smallBytes}, ErrLimit},
	} {
		var limits []int
		err := Run(t.Context(), func(a *Allowance) error {
			limits = append(limits, a.limitBytes)
			for _, bytes := range c.charges {
				if a.Charge(bytes) != nil {
					break
				}
			}
			return nil
		})
		if err != c.want || !slices.Equal(limits, c.limits) {
			t.Errorf("%v: got %v with the limits %v", c.charges, err, limits)
		}
	}
}

func TestOnlyLargeComputationsWaitForALargeOne(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	waits := func(bytes int) bool {
		return errors.Is(Run(canceled, func(a *Allowance) error { return a.Charge(bytes) }), context.Canceled)
	}
	err := Run(t.Context(), func(a *Allowance) error {
		if a.Charge(MaxBytes) == nil && (waits(smallBytes) || waits(mediumBytes) || !waits(mediumBytes+1)) {
			t.Error("the wrong computations wait")
		}
		return nil
	})
	if err != nil || waits(MaxBytes) {
		t.Errorf("the allowance was not released: %v", err)
	}
}
