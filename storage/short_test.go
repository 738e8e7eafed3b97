package storage_test

import "testing"

// stride is the step between the cases of a long test. With -short, as under the race
// detector in CI, a test runs one case in eight.
func stride() int64 {
	if testing.Short() {
		return 8
	}
	return 1
}

// seedCount returns how many of a test's seeds to run.
func seedCount(all uint64) uint64 { return all / uint64(stride()) }
