// Package memory derives a node's budgets from its memory limit. They belong to the process, as the memory does, so all
// ports of a node share them.
//
// It also admits the computations whose memory a client's input decides, such as parsing a schema or validating a record.
// A computation charges an Allowance before it allocates. It first runs with the smallest allowance, and starts again
// with a larger one if it exceeds that. Each size has its own queue, so a small computation never waits for a large one.
package memory

import (
	"context"
	"fmt"
)

// The sizes of allowances, and how many of each can be in use.
const (
	smallBytes, smallSlots   = 2 << 20, 8
	mediumBytes, mediumSlots = 16 << 20, 2
	// MaxBytes is the largest allowance, of which there is one.
	MaxBytes = 128 << 20
	// TotalBytes is the sum of all allowances.
	TotalBytes = smallSlots*smallBytes + mediumSlots*mediumBytes + MaxBytes
)

// ErrLimit is the error of a computation that exceeds the largest allowance. A retry cannot succeed.
var ErrLimit = fmt.Errorf("it needs more than %d MiB of memory, the limit for one record or schema", MaxBytes>>20)

type sizeClass struct {
	limitBytes int
	slots      chan struct{} // a semaphore
}

var classes = newClasses()

// newClasses lets a memory limit reduce the number of allowances but not their sizes, so that all nodes accept the same
// records and schemas.
func newClasses() []sizeClass {
	return []sizeClass{
		{smallBytes, make(chan struct{}, Allowances.Scale(smallSlots))},
		{mediumBytes, make(chan struct{}, Allowances.Scale(mediumSlots))},
		{MaxBytes, make(chan struct{}, 1)},
	}
}

// Run calls compute until it stays within its allowance, and returns that call's error. Otherwise it returns ErrLimit,
// or the error of ctx if that ends a wait. compute must not block, and so must not call Run.
func Run(ctx context.Context, compute func(*Allowance) error) error {
	neededBytes := 0
	for _, class := range classes {
		if neededBytes > class.limitBytes {
			continue
		}
		a := &Allowance{limitBytes: class.limitBytes}
		if err := class.run(ctx, a, compute); a.Err() == nil {
			return err
		}
		neededBytes = a.peakBytes
	}
	return ErrLimit
}

func (c sizeClass) run(ctx context.Context, a *Allowance, compute func(*Allowance) error) error {
	select {
	case c.slots <- struct{}{}:
	default:
		select {
		case c.slots <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer func() { <-c.slots }()
	return compute(a)
}

// Allowance counts the reachable memory of one computation, and not its garbage. A nil Allowance has no limit.
type Allowance struct {
	limitBytes, usedBytes, peakBytes int
}

// Charge adds bytes that the caller is about to allocate, and returns Err.
func (a *Allowance) Charge(bytes int) error {
	if a != nil {
		a.usedBytes += bytes
		a.peakBytes = max(a.peakBytes, a.usedBytes)
	}
	return a.Err()
}

// Refund subtracts bytes that have become garbage.
func (a *Allowance) Refund(bytes int) {
	if a != nil {
		a.usedBytes -= bytes
	}
}

// Peak is Charge followed by Refund, for memory that is not kept beyond the next charge.
func (a *Allowance) Peak(bytes int) error {
	defer a.Refund(bytes)
	return a.Charge(bytes)
}

// Err returns ErrLimit once the allowance has been exceeded. The computation must then end, with any result.
func (a *Allowance) Err() error {
	if a != nil && a.peakBytes > a.limitBytes {
		return ErrLimit
	}
	return nil
}

// PeakBytes returns the most that has been charged at one time.
func (a *Allowance) PeakBytes() int {
	if a == nil {
		return 0
	}
	return a.peakBytes
}
