package vfs

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
)

// concurrent is implemented by an FS that gains from calls on several goroutines.
type concurrent interface{ concurrency() int }

func (*osFS) concurrency() int       { return runtime.GOMAXPROCS(0) }
func (b *budgetFS) concurrency() int { return concurrencyOf(b.FS) }

func concurrencyOf(fsys FS) int {
	switch fsys := fsys.(type) {
	case concurrent:
		return fsys.concurrency()
	case interface{ Unwrap() FS }:
		return concurrencyOf(fsys.Unwrap())
	}
	return 1
}

// ForEach calls do for 0 to n-1, on at most maxWorkers goroutines. No two calls may write the
// same file of fsys. They are made in order on the caller's goroutine unless fsys is
// the operating system's, so a simulation stays deterministic.
//
// A worker stops at its first error. ForEach prefers any other error to ErrNoSpace, because
// ErrNoSpace tells the caller that the files are still usable.
func ForEach(fsys FS, n, maxWorkers int, do func(i int) error) error {
	var next atomic.Int64
	work := func() (err error) {
		for i := next.Add(1); err == nil && i <= int64(n); i = next.Add(1) {
			err = do(int(i - 1))
		}
		return err
	}
	errs := make([]error, max(min(n, maxWorkers, concurrencyOf(fsys)), 1))
	var others sync.WaitGroup
	for w := 1; w < len(errs); w++ {
		others.Go(func() { errs[w] = work() })
	}
	errs[0] = work()
	others.Wait()
	var worst error
	for _, err := range errs {
		if err != nil && (worst == nil || errors.Is(worst, ErrNoSpace)) {
			worst = err
		}
	}
	return worst
}
